/** Seeds and chance for the fuzzers of AMQP and RocketMQ. A long run is many rounds, each with a seed and a broker of its own. */

export const CASES = 10_000

const FIRST_SEED = 20_261_223 + Number(process.env['ROBUST_SEED'] ?? 1)
const ROUNDS = Math.ceil(Number(process.env['ROBUST_FUZZ_CASES'] ?? CASES) / CASES)

export const SEEDS = Array.from({ length: ROUNDS }, (_, round) => FIRST_SEED + round)

/** A whole number from 0 to below the bound. */
export type Chance = (below: number) => number

/** Small, fast, and good enough here (mulberry32). */
export function chanceOf(seed: number): Chance {
  let state = seed >>> 0
  return (below) => {
    state = (state + 0x6d2b79f5) >>> 0
    let mixed = state
    mixed = Math.imul(mixed ^ (mixed >>> 15), mixed | 1)
    mixed ^= mixed + Math.imul(mixed ^ (mixed >>> 7), mixed | 61)
    return Math.floor((((mixed ^ (mixed >>> 14)) >>> 0) / 2 ** 32) * below)
  }
}

/** Yields copies of the bytes in up to three reads, for every pair of places where a read can end. */
export function* everyCut(bytes: Buffer): Generator<Buffer[]> {
  for (let first = 0; first < bytes.length; first++) {
    for (let second = first + 1; second <= bytes.length; second++) {
      const reads = [
        bytes.subarray(0, first),
        bytes.subarray(first, second),
        bytes.subarray(second),
      ]
      yield reads.filter(({ length }) => length > 0).map((read) => Buffer.from(read))
    }
  }
}
