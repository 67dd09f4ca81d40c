/** Returns a function that runs `work` once for all its calls in a row, before any timer or socket is served. */
export function coalesced(work: () => void): () => void {
  let isDue = false
  return () => {
    if (isDue) return
    isDue = true
    queueMicrotask(() => {
      isDue = false
      work()
    })
  }
}
