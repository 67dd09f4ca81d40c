import { execFileSync } from 'node:child_process'
import { mkdtempSync, readdirSync, rmSync, statSync, truncateSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterEach, beforeEach, expect, test } from 'vitest'

const LOADER = new URL('../../cli/bin/code-cache.js', import.meta.url).href
const PART = 'part-12345678.cjs'
let folder: string

const write = (name: string, text: string): void => writeFileSync(join(folder, name), text)
const cache = (): string => join(folder, `${PART}.${process.version}.command.cache`)

function run(kind = 'command', ...flags: string[]): string {
  const program = `(await import('${LOADER}')).runCached(process.argv[1], '${kind}')()()`
  const args = [...flags, '--input-type=module', '--eval', program, join(folder, 'main.cjs')]
  return execFileSync(process.execPath, args, { encoding: 'utf8' }).trim()
}

beforeEach(() => {
  folder = mkdtempSync(join(tmpdir(), 'robust-code-cache-'))
  write('main.cjs', `console.log('a', require('./${PART}').word())`)
  write(PART, `exports.word = () => require('node:path').basename('/one')`)
  expect(run()).toBe('a one')
})
afterEach(() => rmSync(folder, { recursive: true }))

test('the second run takes the cache of the first, and does not write it again', () => {
  const { ino } = statSync(cache())
  expect(run()).toBe('a one')
  expect(statSync(cache()).ino).toBe(ino)
})

test('a node, which has other flags, leaves the cache of commands alone', () => {
  const { ino } = statSync(cache())
  expect(run('broker', '--no-allocation-site-pretenuring')).toBe('a one')
  expect(statSync(cache()).ino).toBe(ino)
  expect(readdirSync(folder)).toHaveLength(4)
})

test('a new entry of the same length runs, not the old one', () => {
  write('main.cjs', `console.log('b', require('./${PART}').word())`)
  expect(run()).toBe('b one')
})

test('a cache that was cut short is replaced', () => {
  truncateSync(cache(), 10)
  expect(run()).toBe('a one')
  expect(statSync(cache()).size).toBeGreaterThan(10)
  expect(readdirSync(folder)).toHaveLength(3)
})

test('a part that is missing, or needs a missing library, fails each time as it does in Node', () => {
  write('needy.cjs', `require('no-such-library')`)
  write(
    'main.cjs',
    `for (const name of ['./gone.cjs', './needy.cjs', './needy.cjs'])
      try { require(name) } catch (error) { console.log(error.code) }`,
  )
  expect(run().split('\n')).toEqual(Array(3).fill('MODULE_NOT_FOUND'))
})
