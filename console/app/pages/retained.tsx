/** Messages that are kept for later subscribers, one for each address. */
import { useState } from 'preact/hooks'
import type { Page } from '../../src/answers.ts'
import { firstCommands } from '../commands.ts'
import { endpointsHere } from '../live.ts'
import { act, confirmed } from '../parts/notice.tsx'
import { Card, Time, TryIt } from '../parts/pieces.tsx'
import { FOR_EVER, usePaged, usePolled } from '../parts/polled.ts'
import { List } from '../parts/table.tsx'
import { payloadOf } from '../payload.ts'
import { ask, named, visitor } from '../request.ts'
import { bytes } from '../words.ts'

interface RetainedSummary {
  readonly address: string
  readonly bytes: number
  readonly publishedAtMs: number
  /** 0: never. */
  readonly expiresAtMs: number
}

interface RetainedMessage extends RetainedSummary {
  readonly payload: string
}

/** Messages expire without a commit. */
const untilExpiry = ({ expiresAtMs }: RetainedSummary) => (expiresAtMs || FOR_EVER) - Date.now()
const untilFirstExpiry = ({ items }: Page<RetainedSummary>) => Math.min(...items.map(untilExpiry))

export function Retained() {
  const list = usePaged<RetainedSummary>('retained', { holdsMs: untilFirstExpiry })
  const [open, setOpen] = useState<string>()
  return (
    <>
      {open !== undefined && (
        <Opened address={open} close={() => setOpen(undefined)} changed={list.again} />
      )}
      <List
        label="Retained messages"
        list={list}
        placeholder="Filter, such as plant/#"
        keyOf={({ address }) => address}
        empty={
          <TryIt
            text="Nothing is retained. The newest retained message of an address waits for later subscribers."
            command={firstCommands(endpointsHere()).retained}
          />
        }
        columns={[
          {
            title: 'Address',
            cell: ({ address }) => (
              <button type="button" class="link" onClick={() => setOpen(address)}>
                {address}
              </button>
            ),
          },
          { title: 'Size', cell: (message) => bytes(message.bytes), isNumber: true },
          { title: 'Published', cell: ({ publishedAtMs }) => <Time ms={publishedAtMs} /> },
        ]}
      />
    </>
  )
}

interface OpenedProps {
  readonly address: string
  readonly close: () => void
  readonly changed: () => void
}

function Opened({ address, close, changed }: OpenedProps) {
  const path = `retained/${named(address)}`
  const { data, error } = usePolled<RetainedMessage>(path, { holdsMs: untilExpiry })
  const forget = async (): Promise<void> => {
    if (await act(ask(path, { method: 'DELETE' }), `Deleted the retained message of ${address}`)) {
      close()
      changed()
    }
  }
  const text = `Delete the retained message of ${address}? Nobody is told.`
  const buttons = (
    <div class="buttons">
      {visitor().mayChange && (
        <button
          type="button"
          onClick={() => confirmed({ text, action: 'Delete', run: () => void forget() })}
        >
          Delete
        </button>
      )}
      <button type="button" onClick={close}>
        Close
      </button>
    </div>
  )
  return (
    <Card title={address} aside={buttons}>
      {error !== undefined && <p class="problem">{error}</p>}
      {/* biome-ignore lint/a11y/noNoninteractiveTabindex: what scrolls must be reachable by keys. */}
      {data && <pre tabIndex={0}>{payloadOf(data.payload, false).full}</pre>}
    </Card>
  )
}
