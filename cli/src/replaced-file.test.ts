import { randomBytes } from 'node:crypto'
import { constants, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { type FileHandle, open } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { describe, expect, onTestFinished, test, vi } from 'vitest'
import { writeWhole } from './replaced-file.ts'

vi.mock('node:fs/promises', async (original) => ({ ...(await original<object>()), open: vi.fn() }))

const real = await vi.importActual<typeof import('node:fs/promises')>('node:fs/promises')
const refuse = () => Promise.reject(new Error('refused'))
type Spoil = (file: FileHandle, isDirect: boolean) => FileHandle | Promise<FileHandle>

function halving(file: FileHandle): FileHandle {
  const write = file.write.bind(file)
  const half = (...[bytes, at, length, position]: [Buffer, number, number, number]) =>
    write(bytes, at, Math.ceil(length / 2), position)
  return Object.assign(file, { write: half })
}

const DISKS: Record<string, Spoil> = {
  'as it is': (file) => file,
  'that has no direct files': (file, isDirect) => (isDirect ? file.close().then(refuse) : file),
  'that refuses direct writes': (file, isDirect) =>
    isDirect ? Object.assign(file, { write: refuse }) : file,
  'that cuts writes short': halving,
}

function folderOn(spoil: Spoil): string {
  vi.mocked(open).mockImplementation(async (path, flags) => {
    const isDirect = typeof flags === 'number' && (flags & constants.O_DIRECT) !== 0
    return spoil(await real.open(path, flags), isDirect)
  })
  const folder = mkdtempSync(join(tmpdir(), 'robust-replaced-'))
  onTestFinished(() => rmSync(folder, { recursive: true, force: true }))
  return folder
}

describe.each(Object.entries(DISKS))('on a disk %s', (_name, spoil) => {
  test.each([[[]], [[1]], [[262_144]], [[5, 262_139, 0, 1]], [[100_001, 1_500_000, 7]]])(
    'the file has just the appends of %j bytes',
    async (sizes) => {
      const path = join(folderOn(spoil), 'file')
      const parts = sizes.map((size) => randomBytes(size))
      await writeWhole(path, async (append) => {
        for (const part of parts) await append(part)
      })
      expect(readFileSync(path).equals(Buffer.concat(parts))).toBe(true)
    },
  )
})

test.each([10, 300_000])('the old file stays when %i bytes cannot be written', async (size) => {
  const folder = folderOn((file) => Object.assign(file, { write: refuse }))
  const path = join(folder, 'file')
  writeFileSync(path, 'old')
  const written = writeWhole(path, (append) => append(Buffer.alloc(size)))
  await expect(written).rejects.toThrow('cannot be written')
  expect([readdirSync(folder), readFileSync(path, 'utf8')]).toEqual([['file'], 'old'])
})
