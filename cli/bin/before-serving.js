// A process that serves imports this first: V8's flags from its start on.
import { createRequire } from 'node:module'
import { availableParallelism } from 'node:os'
import { setFlagsFromString } from 'node:v8'

// After any flag V8 refuses the compiled form of Node's own modules, and compiles them anew.
const require = createRequire(import.meta.url)
for (const name of ['crypto', 'dns', 'fs/promises', 'http2', 'perf_hooks', 'tls', 'zlib']) {
  require(`node:${name}`)
}

// V8 looks for garbage in four more threads: on one core the event loop would wait for its turn behind all of them, up to
// 100 ms at a time. Without them it goes in steps of some ms. What is young is cleared by several threads, too, which there
// only wait for each other.
if (availableParallelism() === 1) {
  setFlagsFromString('--no-concurrent-marking')
  setFlagsFromString('--no-parallel-scavenge')
}
// garbage-collection.js explains these, and takes over when the node has started.
setFlagsFromString('--no-allocation-site-pretenuring')
setFlagsFromString('--heap-growing-percent=300')
