// Runs the bundle with V8's code cache: a process starts sooner when it does not compile what an earlier one has.
// Node's own cache begins with version 22, and holds no function that is compiled only when it is called.
import { accessSync, constants, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import { dirname, join } from 'node:path'
import { Script } from 'node:vm'

/** V8 compares only the length of a source with its cache, so the name has to stand for the content. */
const NAMED_BY_CONTENT = /-[\w-]{8}\.cjs$/

/**
 * Runs the CommonJS file `entry` and the files beside it that it requires. Their caches lie beside them too, so that only who may
 * change the program can change those. Each `kind` of process has its own, since it calls other functions under other flags.
 * The returned function makes the missing ones, while V8's flags are still as at the start, and returns one that writes them.
 */
export function runCached(entry, kind) {
  const folder = dirname(entry)
  const requireOther = createRequire(entry)
  const modules = new Map()
  const missing = new Map()

  const load = (file) => {
    const module = { exports: {} }
    modules.set(file, module)
    const cache = NAMED_BY_CONTENT.test(file)
      ? `${file}.${process.version}.${kind}.cache`
      : undefined
    const cachedData = cache && attempt(() => readFileSync(cache))
    const source = `(function (exports, require, module, __filename, __dirname) {${readFileSync(file, 'utf8')}\n})`
    const script = new Script(source, { filename: file, cachedData })
    if (cache && script.cachedDataRejected !== false) missing.set(cache, script)
    script.runInThisContext()(module.exports, require, module, file, folder)
    return module
  }
  const require = (name) => {
    if (!name.startsWith('./')) return requireOther(name)
    const file = join(folder, name)
    try {
      return (modules.get(file) ?? load(file)).exports
    } catch (error) {
      modules.delete(file)
      // An installation leaves parts out, and Node says so in its own way.
      if (error?.code === 'ENOENT' && error.path === file) return requireOther(name)
      throw error
    }
  }

  load(entry)
  return () => {
    const made = attempt(() => {
      accessSync(folder, constants.W_OK)
      return Array.from(missing, ([cache, script]) => [cache, script.createCachedData()])
    })
    missing.clear()
    return () => {
      for (const [cache, bytes] of made ?? []) attempt(() => write(cache, bytes))
    }
  }
}

/** The file appears whole or not at all, even after a power cut: V8 runs a cache without a checksum. */
function write(file, bytes) {
  const unfinished = `${file}.${process.pid}`
  try {
    writeFileSync(unfinished, bytes, { flag: 'wx', flush: true })
    renameSync(unfinished, file)
  } finally {
    rmSync(unfinished, { force: true })
  }
}

/** A process works without its cache, whatever is wrong with that. */
function attempt(work) {
  try {
    return work()
  } catch {
    return undefined
  }
}
