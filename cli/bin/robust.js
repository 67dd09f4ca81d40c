#!/usr/bin/env node
// The `robust` command. In a checkout it builds the program first after each `npm install`, which runs no scripts (.npmrc).
import { existsSync, statSync } from 'node:fs'
import module from 'node:module'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { runCached } from './code-cache.js'

const root = fileURLToPath(new URL('../../', import.meta.url))
const compiled = join(root, 'cli/dist/main.js')
/** The same in few files. */
const bundled = join(root, 'cli/bundle/main.cjs')
const WORKSPACES = [
  ...['proto', 'raft', 'storage-adapters', 'placement', 'console', 'broker', 'chaos', 'cli'],
]
/** A node has loaded its parts by then. From then on V8's flags follow its heap, and no cache fits them. */
const STARTED_MS = 4_000

if (needsBuild()) await build()
await (process.argv[3] === 'start' ? serve() : runCommand())

async function serve() {
  await import('./before-serving.js')
  // Node 22 and newer keep what they have compiled.
  module.enableCompileCache?.()
  let makeCaches
  setTimeout(() => {
    const writeCaches = makeCaches?.()
    // Clients would wait for these files, so they are written at the end.
    process.on('exit', (code) => code === 0 && writeCaches?.())
    void import('./garbage-collection.js')
  }, STARTED_MS).unref()
  // The word comes from the command line, and becomes part of a file's name.
  if (isFresh()) makeCaches = runCached(bundled, process.argv[2].replaceAll(/\W/g, ''))
  else await import(compiled)
}

async function runCommand() {
  let makeCaches
  // V8's flags slow the start down, so a command gets them only when it has run for a while.
  setTimeout(() => {
    makeCaches = undefined
    void import('./garbage-collection.js')
  }, 1000).unref()
  if (isFresh()) makeCaches = runCached(bundled, 'command')
  else await import(compiled)
  // A command that failed may have compiled little of what the next one needs.
  process.on('exit', (code) => code === 0 && makeCaches?.()())
}

function needsBuild() {
  const builtMs = Math.max(timeOf(compiled) ?? -1, timeOf(bundled) ?? -1)
  const installedMs = timeOf(join(root, 'node_modules/.package-lock.json')) ?? 0
  return builtMs < installedMs && existsSync(join(root, 'scripts/bundle.mjs'))
}

/** Whoever has compiled one workspace alone wants to see what that does. */
function isFresh() {
  const bundledMs = timeOf(bundled)
  return (
    bundledMs !== undefined &&
    WORKSPACES.every((name) => (timeOf(join(root, name, 'dist/.tsbuildinfo')) ?? 0) <= bundledMs)
  )
}

function timeOf(file) {
  return statSync(file, { throwIfNoEntry: false })?.mtimeMs
}

async function build() {
  const { spawnSync } = await import('node:child_process')
  process.stderr.write('robust: first run, building (once) ...\n')
  const steps = ['scripts/build-console.mjs', 'scripts/bundle.mjs']
  // Whatever it prints is about the build, and standard output is for data.
  const options = { cwd: root, stdio: ['ignore', 2, 2] }
  for (const step of steps) spawnSync(process.execPath, [join(root, step)], options)
  if (existsSync(bundled)) return
  process.stderr.write('error[BUILD_FAILED] the program could not be compiled\n')
  process.stderr.write(`try: npm run build   (in ${root})\n`)
  process.exit(70)
}
