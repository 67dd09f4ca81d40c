/**
 * Returns a function that runs `work` once for all its calls in a row, before any timer or socket is served. The first of those
 * calls gets the outcome, and must handle a failure.
 */
export function coalesced(work: () => void): () => Promise<void> | undefined {
  let isDue = false
  return () => {
    if (isDue) return undefined
    isDue = true
    return Promise.resolve().then(() => {
      isDue = false
      work()
    })
  }
}
