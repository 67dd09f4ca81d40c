/** The key of a record as that of a map. */
import { createHash } from 'node:crypto'

const KEY_BYTES_MAX = 128

/** Long keys count by their digest: V8 hashes a long text by its length alone. No short key has the first character. */
export function keyText(key: Uint8Array): string {
  if (key.length > KEY_BYTES_MAX)
    return `\u0100${createHash('sha256').update(key).digest('binary')}`
  return Buffer.from(key.buffer, key.byteOffset, key.byteLength).toString('latin1')
}
