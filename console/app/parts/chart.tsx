/** A chart over the last minutes. The library draws; colours come from the page's own. */
import { signal } from '@preact/signals'
import { useEffect, useRef } from 'preact/hooks'
import type uPlot from 'uplot'
import { dark } from '../theme.ts'
import { rate } from '../words.ts'

export interface Line {
  readonly name: string
  readonly hue: number
  /** One for each time; null: nothing is known. */
  readonly values: readonly (number | null)[]
}

interface ChartProps {
  readonly label: string
  /** Milliseconds. */
  readonly times: readonly number[]
  readonly lines: readonly Line[]
  readonly height?: number
  /** The longest time that it shows. */
  readonly spanSeconds?: number
}

/** Seconds: the chart grows with what is known. */
const SPAN_MIN = 60
/** A longer share of the span without values is drawn as a gap. */
const GAP_SHARE = 1 / 30

/** The library is slow to start, so it starts after the rest of a page is shown. */
const library = signal<typeof uPlot | undefined>(undefined)

export function Chart({ label, times, lines, height = 200, spanSeconds = 300 }: ChartProps) {
  const place = useRef<HTMLDivElement>(null)
  const plot = useRef<uPlot>(undefined)
  const names = lines.map(({ name }) => name).join()
  const isDark = dark.value
  const data = dataOf(times, lines, spanSeconds * 1_000 * GAP_SHARE)
  const newest = useRef(data)
  newest.current = data
  const Plot = library.value
  useEffect(() => {
    void import('uplot').then((loaded) => {
      library.value = loaded.default
    })
  }, [])
  useEffect(() => {
    const { current } = place
    if (current === null || Plot === undefined) return undefined
    const made = new Plot(
      optionsOf(current, lines, { height, spanSeconds }),
      newest.current,
      current,
    )
    plot.current = made
    const watch = new ResizeObserver(() => made.setSize({ width: current.clientWidth, height }))
    watch.observe(current)
    return () => {
      watch.disconnect()
      made.destroy()
    }
  }, [Plot, names, isDark, height, spanSeconds])
  useEffect(() => plot.current?.setData(data), [data])
  return (
    <div
      ref={place}
      class="chart"
      role="img"
      aria-label={label}
      style={{ height: `${height}px` }}
    />
  )
}

/** Nothing is drawn over a time in which nobody looked. */
function dataOf(
  times: readonly number[],
  lines: readonly Line[],
  gapMs: number,
): uPlot.AlignedData {
  const shown: number[] = []
  const values: (number | null)[][] = lines.map(() => [])
  for (const [at, time] of times.entries()) {
    const last = times[at - 1] ?? time
    if (time - last > gapMs) {
      shown.push((last + 1) / 1_000)
      for (const line of values) line.push(null)
    }
    shown.push(time / 1_000)
    for (const [line, own] of values.entries()) own.push(lines[line]?.values[at] ?? null)
  }
  return [shown, ...values]
}

/** The usual steps include quarters, which the labels would round to 0.3 and 0.8. */
const STEPS = Array.from({ length: 16 }, (_, at) => [1, 2, 5].map((step) => step * 10 ** at)).flat()

function optionsOf(
  place: HTMLElement,
  lines: readonly Line[],
  { height, spanSeconds }: { height: number; spanSeconds: number },
): uPlot.Options {
  const styles = getComputedStyle(place)
  const ink = styles.getPropertyValue('--chart-ink')
  const grid = { stroke: styles.getPropertyValue('--chart-grid'), width: 1 }
  const lightness = dark.value ? '74%' : '52%'
  const axis = { stroke: ink, grid, ticks: { show: false }, font: '11px system-ui, sans-serif' }
  return {
    width: place.clientWidth,
    height,
    legend: { show: false },
    cursor: { show: false },
    padding: [8, 24, 0, 0],
    scales: {
      x: {
        range: (_plot, from, to) => [Math.max(to - spanSeconds, Math.min(from, to - SPAN_MIN)), to],
      },
      y: { range: (_plot, _from, to) => [0, Math.max(1, (to ?? 0) * 1.1)] },
    },
    axes: [
      { ...axis, size: 24, space: 70, values: (_plot, at) => at.map(timeOf) },
      { ...axis, size: 44, space: 36, incrs: STEPS, values: (_plot, at) => at.map(rate) },
    ],
    series: [
      {},
      ...lines.map(({ name, hue }) => ({
        label: name,
        stroke: `oklch(${lightness} 0.14 ${hue})`,
        width: 2,
        points: { show: false },
      })),
    ],
  }
}

function timeOf(seconds: number): string {
  const time = new Date(seconds * 1_000).toLocaleTimeString('en-GB')
  return time.replace(/:00$/, '')
}
