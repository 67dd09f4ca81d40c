/** Numbers, times and colours, the same on every page. `Intl` is left alone: its first use is a sixth of a page's first view. */

/** 1,234 */
export function whole(number: number): string {
  return String(Math.round(number)).replaceAll(/\B(?=(\d{3})+$)/g, ',')
}

/** 0, 0.4, 87, 12.3K */
export function rate(perSecond: number): string {
  const inTenths = (unit: number): number => Math.round((perSecond * 10) / unit) / 10
  if (perSecond < 10) return String(inTenths(1))
  if (perSecond < 999.5) return String(Math.round(perSecond))
  if (inTenths(1e3) < 1_000) return `${inTenths(1e3)}K`
  return inTenths(1e6) < 1_000 ? `${inTenths(1e6)}M` : `${inTenths(1e9)}B`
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
  const time = [date.getHours(), date.getMinutes(), date.getSeconds()]
    .map((part) => String(part).padStart(2, '0'))
    .join(':')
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
