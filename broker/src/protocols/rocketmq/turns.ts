/** Chooses the queue that a poll reads first. It keeps nothing for a group or a topic. */

/**
 * Returns a function that gives a place below `count` for each poll. With a counter, consumers that poll in turn would each begin
 * at the same places for ever, and a backlog there would hide the others. Steps of an irrational size have no such period.
 * Two choices that are made for the same poll need different primes, or one would follow from the other.
 */
export function turns(prime: number): (count: number) => number {
  let share = 0
  return (count) => {
    share = (share + Math.sqrt(prime)) % 1
    return Math.floor(share * count)
  }
}
