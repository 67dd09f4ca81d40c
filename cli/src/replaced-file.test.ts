import { randomBytes } from 'node:crypto'
import {
  constants,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  writeFileSync,
  writeSync,
} from 'node:fs'
import { open } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { describe, expect, onTestFinished, test, vi } from 'vitest'
import { unfinishedFiles, writeWhole } from './replaced-file.ts'

vi.mock('node:fs/promises', async (original) => ({ ...(await original<object>()), open: vi.fn() }))
vi.mock('node:fs', async (original) => ({ ...(await original<object>()), writeSync: vi.fn() }))

const real = await vi.importActual<typeof import('node:fs')>('node:fs')
const refuse = (): never => {
  throw new Error('refused')
}

interface Disk {
  readonly opensDirect?: false
  /** The bytes that a write takes of so many. */
  readonly takes?: (length: number, isDirect: boolean) => number
}

const DISKS: Record<string, Disk> = {
  'as it is': {},
  'that has no direct files': { opensDirect: false },
  'that refuses direct writes': { takes: (length, isDirect) => (isDirect ? refuse() : length) },
  'that cuts writes short': { takes: (length) => Math.ceil(length / 2) },
}

function folderOn({ opensDirect, takes = (length) => length }: Disk): string {
  let direct: number | undefined
  vi.mocked(open).mockImplementation(async (path, flags) => {
    const isDirect = typeof flags === 'number' && (flags & constants.O_DIRECT) !== 0
    if (isDirect && opensDirect === false) refuse()
    const file = await real.promises.open(path, flags)
    if (isDirect) direct = file.fd
    return file
  })
  const write = (...[fd, bytes, at, length, position]: [number, Buffer, number, number, number]) =>
    real.writeSync(fd, bytes, at, takes(length, fd === direct), position)
  vi.mocked(writeSync).mockImplementation(write as typeof writeSync)
  const folder = mkdtempSync(join(tmpdir(), 'robust-replaced-'))
  onTestFinished(() => rmSync(folder, { recursive: true, force: true }))
  return folder
}

describe.each(Object.entries(DISKS))('on a disk %s', (_name, disk) => {
  test.each([[[]], [[1]], [[262_144]], [[5, 262_139, 0, 1]], [[100_001, 1_500_000, 7]]])(
    'the file has just the appends of %j bytes',
    async (sizes) => {
      const path = join(folderOn(disk), 'file')
      const parts = sizes.map((size) => randomBytes(size))
      await writeWhole(path, async (append) => {
        for (const part of parts) await append(part)
      })
      expect(readFileSync(path).equals(Buffer.concat(parts))).toBe(true)
    },
  )
})

test.each([10, 300_000])('the old file stays when %i bytes cannot be written', async (size) => {
  const folder = folderOn({ takes: refuse })
  const path = join(folder, 'file')
  writeFileSync(path, 'old')
  const written = writeWhole(path, (append) => append(Buffer.alloc(size)))
  await expect(written).rejects.toThrow('cannot be written')
  expect([readdirSync(folder), readFileSync(path, 'utf8')]).toEqual([['file'], 'old'])
})

test('a partial file is found until it has its name, and then its folder is synced', async () => {
  const folder = folderOn({})
  const path = join(folder, 'file')
  expect(await writeWhole(path, () => unfinishedFiles(path))).toHaveLength(1)
  expect(await unfinishedFiles(path)).toEqual([])
  expect(open).toHaveBeenLastCalledWith(folder, 'r')
})
