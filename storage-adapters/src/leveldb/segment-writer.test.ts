import { existsSync } from 'node:fs'
import { mkdtemp, open, rm, stat, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import fc from 'fast-check'
import { afterEach, describe, expect, test } from 'vitest'
import {
  type Frame,
  framePieces,
  readBatchFrames,
  readExactly,
  valueBytes,
} from './segment-file.ts'
import { createStaging, SegmentWriter } from './segment-writer.ts'

const folders: string[] = []
const staging = createStaging()

afterEach(async () => {
  for (const folder of folders.splice(0)) await rm(folder, { recursive: true })
})

async function newPath(parent = tmpdir()): Promise<string> {
  const folder = await mkdtemp(join(parent, 'robust-segment-'))
  folders.push(folder)
  return join(folder, '1.seg')
}

function frameOf(bytes: number, index: number, isSealed = index % 2 === 0): Frame {
  const key = Buffer.from(`key ${index}`)
  const value = Buffer.alloc(bytes, index + 1)
  return isSealed ? { key, seal: Buffer.from('seal'), value } : { key, value }
}

function whole({ seal, value }: Frame): Buffer {
  return Buffer.concat([seal ?? Buffer.alloc(0), value])
}

async function expectHolds(path: string, end: number, frames: readonly Frame[]): Promise<void> {
  const file = await open(path, 'r')
  try {
    const found: Frame[] = []
    for await (const frame of readBatchFrames(file, { segment: 1, from: 0, to: end })) {
      found.push(frame)
      const there = await readExactly(file, frame.place.position, frame.value.length)
      expect(there.equals(frame.value)).toBe(true)
    }
    expect(found.map(({ key }) => String(key))).toEqual(frames.map(({ key }) => String(key)))
    const same = found.every(({ value }, at) => value.equals(whole(frames[at] as Frame)))
    expect(same).toBe(true)
  } finally {
    await file.close()
  }
}

test('frames are found when their heads lie across the ends of what is read at once', async () => {
  const path = await newPath()
  // Each is a byte longer than the one before, so that some head meets each place.
  const frames = Array.from({ length: 24 }, (_, at) => [
    frameOf(65_500 + at, 1),
    frameOf(9, 3),
  ]).flat()
  const bytes = Buffer.concat(frames.flatMap(framePieces))
  await writeFile(path, bytes)
  await expectHolds(path, bytes.length, frames)
  await writeFile(path, bytes.subarray(0, 65_517))
  await expect(expectHolds(path, bytes.length, frames)).rejects.toMatchObject({ code: 'DATA_LOSS' })
})

// Not every file system can be written past its cache: the second one could not for long.
const parents = [tmpdir(), '/dev/shm'].filter((parent) => existsSync(parent))

describe.each(parents)('in %s', (parent) => {
  test('what is appended is found, in order and by its place, and appends end with blocks', async () => {
    const bytes = fc.oneof(
      fc.integer({ min: 0, max: 9_000 }),
      // Positions near the end of a block.
      fc.integer({ min: 4_050, max: 4_110 }),
      fc.integer({ min: 4_000_000, max: 9_000_000 }),
    )
    const appends = fc.array(fc.array(bytes, { minLength: 1, maxLength: 4 }), { maxLength: 4 })
    await fc.assert(
      fc.asyncProperty(appends, async (sizes) => {
        const path = await newPath(parent)
        const writer = await SegmentWriter.create(path, 1, { staging })
        const frames: Frame[] = []
        for (const group of sizes) {
          const appended = group.map((size, at) => frameOf(size, frames.length + at))
          const places = await writer.append(appended)
          expect(places).toHaveLength(appended.length)
          frames.push(...appended)
          expect(writer.position % 4_096).toBe(0)
        }
        await writer.close()
        expect((await stat(path)).size).toBe(writer.position)
        await expectHolds(path, writer.position, frames)
      }),
      { numRuns: 40 },
    )
  })

  test('places are those of the values', async () => {
    const path = await newPath(parent)
    const writer = await SegmentWriter.create(path, 1, { staging })
    await writer.append([frameOf(10, 0)])
    const [, place] = await writer.append([frameOf(5_000, 1), frameOf(3, 2)])
    await writer.close()
    const file = await open(path, 'r')
    const read = await readExactly(file, place?.position ?? 0, valueBytes(frameOf(3, 2)))
    await file.close()
    expect(read.equals(whole(frameOf(3, 2)))).toBe(true)
  })
})

test('a file of before, whose appends did not end with blocks, is read as ever', async () => {
  const path = await newPath()
  const frames = [frameOf(10, 0), frameOf(5_000, 1), frameOf(4_096, 2), frameOf(1, 3)]
  const bytes = Buffer.concat(frames.flatMap(framePieces))
  await writeFile(path, bytes)
  await expectHolds(path, bytes.length, frames)
})
