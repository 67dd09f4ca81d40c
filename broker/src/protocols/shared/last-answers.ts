/**
 * A client that is moved, or whose broker stops, first hears what became of its messages and commits. It would otherwise
 * send again what is stored already.
 */
import type { Clock } from '../../core/ports/clock.ts'

/** The longest wait for those answers, ms. */
const ANSWERS_MS = 2_000
const LOOK_MS = 5

/** Calls `close` when nothing is owed, at once if it can, or when the time is up. The client is not read meanwhile. */
export async function afterAnswers(
  clock: Clock,
  { isOwing, close }: { readonly isOwing: () => boolean; readonly close: () => void },
): Promise<void> {
  const endMs = clock.nowMs() + ANSWERS_MS
  while (isOwing() && clock.nowMs() < endMs) {
    await new Promise<void>((resolve) => clock.after(LOOK_MS, resolve))
  }
  close()
}
