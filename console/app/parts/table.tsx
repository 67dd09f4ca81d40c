/** Tables, and lists whose rows come from the broker a page at a time. */
import type { ComponentChildren } from 'preact'
import type { Paged } from './polled.ts'

export interface Column<Row> {
  readonly title: string
  readonly cell: (row: Row) => ComponentChildren
  readonly isNumber?: boolean
  /** Left out where there is little room. */
  readonly isExtra?: boolean
}

interface TableProps<Row> {
  readonly label: string
  readonly columns: readonly Column<Row>[]
  readonly rows: readonly Row[]
  readonly keyOf: (row: Row) => string | number
}

export function Table<Row>({ label, columns, rows, keyOf }: TableProps<Row>) {
  const classOf = ({ isNumber, isExtra }: Column<Row>): string =>
    [isNumber && 'number', isExtra && 'extra'].filter(Boolean).join(' ')
  return (
    // biome-ignore lint/a11y/noNoninteractiveTabindex: what scrolls must be reachable by keys.
    <section class="scrolling" aria-label={label} tabIndex={0}>
      <table>
        <thead>
          <tr>
            {columns.map((column) => (
              <th key={column.title} scope="col" class={classOf(column)}>
                {column.title}
              </th>
            ))}
          </tr>
        </thead>
        <tbody>
          {rows.map((row) => (
            <tr key={keyOf(row)}>
              {columns.map((column) => (
                <td key={column.title} class={classOf(column)}>
                  {column.cell(row)}
                </td>
              ))}
            </tr>
          ))}
        </tbody>
      </table>
    </section>
  )
}

interface ListProps<Row> extends Omit<TableProps<Row>, 'rows'> {
  readonly list: Paged<Row>
  readonly placeholder: string
  /** Shown while there is nothing at all. */
  readonly empty: ComponentChildren
}

export function List<Row>({ list, placeholder, empty, ...table }: ListProps<Row>) {
  const { data, error, filter, setFilter, next, back } = list
  const rows = data?.items ?? []
  const missing = data?.missingShards ?? 0
  const isAnything = rows.length > 0 || filter !== ''
  return (
    <section class="list">
      {isAnything && (
        <input
          type="search"
          class="filter"
          aria-label={placeholder}
          placeholder={placeholder}
          value={filter}
          onInput={(event) => setFilter(event.currentTarget.value)}
        />
      )}
      {error !== undefined && <p class="problem">{error}</p>}
      {missing > 0 && (
        <p class="problem">
          This list may be incomplete: {missing} of the shards cannot be read now.
        </p>
      )}
      {rows.length > 0 && <Table {...table} rows={rows} />}
      {data !== undefined && rows.length === 0 && missing === 0 && (
        <div class="empty">
          {filter === '' ? empty : <p>Nothing has “{filter}” in its name.</p>}
        </div>
      )}
      {(next !== undefined || back !== undefined) && (
        <nav class="pager" aria-label="Pages">
          <button type="button" disabled={back === undefined} onClick={back}>
            Previous
          </button>
          <button type="button" disabled={next === undefined} onClick={next}>
            Next
          </button>
        </nav>
      )}
    </section>
  )
}
