/** Numbers, times and colours, the same on every page. */

const SHORT = new Intl.NumberFormat('en', { notation: 'compact', maximumFractionDigits: 1 })
const WHOLE = new Intl.NumberFormat('en')

/** 1,234 */
export function whole(number: number): string {
  return WHOLE.format(number)
}

/** 0, 0.4, 87, 12.3K */
export function rate(perSecond: number): string {
  return perSecond >= 10 && perSecond < 1_000
    ? String(Math.round(perSecond))
    : SHORT.format(Math.round(perSecond * 10) / 10)
}

export function bytes(number: number): string {
  if (number < 1_000) return `${number} B`
  if (number < 1e6) return `${(number / 1e3).toFixed(1)} kB`
  return number < 1e9 ? `${(number / 1e6).toFixed(1)} MB` : `${(number / 1e9).toFixed(2)} GB`
}

export function duration(ms: number): string {
  if (ms < 1_000) return `${Math.round(ms)} ms`
  if (ms < 60_000) return `${(ms / 1_000).toFixed(1)} s`
  if (ms < 3_600_000) return `${Math.round(ms / 60_000)} min`
  return ms < 172_800_000
    ? `${(ms / 3_600_000).toFixed(1)} h`
    : `${Math.round(ms / 86_400_000)} days`
}

/** 17:33:30, with the date when it was another day. */
export function clock(timeMs: number): string {
  const date = new Date(timeMs)
  const time = date.toLocaleTimeString('en-GB')
  const isToday = date.toDateString() === new Date().toDateString()
  return isToday ? time : `${date.toLocaleDateString('en-CA')} ${time}`
}

export function plural(number: number, word: string): string {
  return `${whole(number)} ${word}${number === 1 ? '' : 's'}`
}

/** Far from each other, also for those who see fewer colours. */
const HUES = [255, 60, 165, 330, 215, 30, 120, 295]

/** Brokers are numbered; others get a colour by their name. */
export function hueOf(name: string): number {
  const number = /-(\d+)$/.exec(name)?.[1]
  const at =
    number === undefined
      ? [...name].reduce((sum, one) => sum + one.charCodeAt(0), 0)
      : Number(number) - 1
  return HUES[at % HUES.length] ?? 0
}

const PROTOCOLS = ['mqtt', 'kafka', 'amqp', 'sqs', 'rocketmq', 'amqp10']

export function hueOfProtocol(name: string): number {
  const at = PROTOCOLS.indexOf(name)
  return HUES[(at < 0 ? name.length : at) % HUES.length] ?? 0
}

const TITLES: Readonly<Record<string, string>> = {
  mqtt: 'MQTT',
  kafka: 'Kafka',
  amqp: 'AMQP',
  amqp10: 'AMQP 1.0',
  sqs: 'SQS',
  rocketmq: 'RocketMQ',
}

export function titleOfProtocol(name: string): string {
  return TITLES[name] ?? name
}
