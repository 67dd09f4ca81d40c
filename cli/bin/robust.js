#!/usr/bin/env node
// The `robust` command. In a checkout it builds the program first after each `npm install`, which runs no scripts (.npmrc).
import { spawnSync } from 'node:child_process'
import { existsSync, statSync } from 'node:fs'
import module from 'node:module'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'

const root = fileURLToPath(new URL('../../', import.meta.url))
const compiled = join(root, 'cli/dist/main.js')
/** The same in few files. */
const bundled = join(root, 'cli/bundle/main.js')
const WORKSPACES = [
  ...['proto', 'raft', 'storage-adapters', 'placement', 'console', 'broker', 'chaos', 'cli'],
]

if (needsBuild()) build()
// V8's flags slow the start down, so a command gets them only when it has run for a while.
if (process.argv[3] === 'start') await import('./before-serving.js')
else setTimeout(() => import('./garbage-collection.js'), 1000).unref()
// Node 22 and newer keep what they have compiled.
module.enableCompileCache?.()
await import(isFresh() ? bundled : compiled)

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

function build() {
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
