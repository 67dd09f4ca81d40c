import { BinaryReader } from '@bufbuild/protobuf/wire'

/**
 * Returns a generated `decode` that throws for a message with more fields than `fieldsMax`, nested ones included. Two bytes make
 * an empty message, which takes some 300 in memory, so a bound on the size is not enough for what strangers send.
 */
export function withFieldsMax<T>(
  decode: (bytes: Buffer) => T,
  fieldsMax: number,
): (bytes: Buffer) => T {
  return (bytes) => {
    // A field has a tag, and a length or a value: at most two numbers, and at least two bytes.
    let left = 2 * fieldsMax
    if (bytes.length <= left) return decode(bytes)
    const reader = new BinaryReader(bytes)
    const read = reader.uint32.bind(reader)
    reader.uint32 = () => {
      if (--left < 0) throw new RangeError(`it has more than ${fieldsMax} fields`)
      return read()
    }
    // The generated services pass their argument on to a function that also takes a reader.
    return decode(reader as unknown as Buffer)
  }
}
