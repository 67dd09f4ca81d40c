/** The Placement Center says beside its answers when storage is away. A command that needs none would succeed without a word. */

/** A command that runs for long may have heard of trouble that is over. */
const FRESH_MS = 2_000

let heard: { readonly text: string; readonly atMs: number } | undefined

export function noteTrouble(text: string | undefined): void {
  if (text !== undefined) heard = { text, atMs: performance.now() }
}

/** Returns it once. */
export function takeTrouble(): string | undefined {
  const last = heard
  heard = undefined
  return last !== undefined && performance.now() - last.atMs < FRESH_MS ? last.text : undefined
}
