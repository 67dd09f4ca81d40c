// This tells V8 how to search for garbage. Flags on the command line could not follow the size of the heap.
import { getHeapSpaceStatistics, setFlagsFromString } from 'node:v8'

/** For Buffers, until V8 goes through the whole heap. */
const roomBytes = 64 * 1024 * 1024

/** The event loop of a quiet process works for less than this part of the time. */
const quietUtilization = 0.05
/** V8 is asked for memory between these two times after the process became quiet. It decides every 8 s. */
const askFromMs = 3_000
const askUntilMs = 20_000

let growingPercent = 0
/** The size of the heap after V8 was last asked, or the least since. */
let settledBytes = roomBytes
let lastLoop
let quietMs = 0
let isAsking = false

// During a burst V8 may decide that some kind of object lives long, and allocate it in the old generation from then on. Each dead
// one keeps its whole request alive there, which makes every minor collection four times as long.
setFlagsFromString('--no-allocation-site-pretenuring')
setInterval(keepRoom, 1000).unref()

/**
 * V8 clears what is young for every 32 MiB of Buffers. But it also goes through its whole heap when heap and Buffers have
 * grown by some factor: when the heap is small long before, up to forty times a second while logs are read.
 */
function keepRoom() {
  const spaces = getHeapSpaceStatistics()
  giveBack(spaces.reduce((sum, space) => sum + space.space_size, 0))
  const old = spaces.filter((space) => !space.space_name.startsWith('new_'))
  const usedBytes = old.reduce((sum, space) => sum + space.space_used_size, 0)
  // A larger heap may double. V8's own factor is anything from 1.1 to 4, and the young generation counts against that room too.
  const percent = Math.max(100, Math.ceil((100 * roomBytes) / usedBytes))
  if (Math.abs(percent - growingPercent) <= growingPercent / 4) return
  growingPercent = percent
  setFlagsFromString(`--heap-growing-percent=${percent}`)
}

/**
 * A burst leaves as much garbage as there is in use. V8 gives it back, mostly in small steps, once it finds the
 * process idle; but heartbeats are too much work for that, so it waits for minutes. The flag ends the waiting and starts nothing
 * else. It must not stay on: with it V8 clears a full heap in one pause.
 */
function giveBack(totalBytes) {
  settledBytes = Math.max(roomBytes, Math.min(settledBytes, totalBytes))
  const loop =
    totalBytes > settledBytes + roomBytes ? performance.eventLoopUtilization() : undefined
  const since = loop && lastLoop && performance.eventLoopUtilization(loop, lastLoop)
  lastLoop = loop
  quietMs = since?.utilization < quietUtilization ? quietMs + since.idle + since.active : 0
  if (quietMs >= askUntilMs) settledBytes = totalBytes
  if (isAsking === (quietMs >= askFromMs && quietMs < askUntilMs)) return
  isAsking = !isAsking
  setFlagsFromString(isAsking ? '--optimize-for-size' : '--no-optimize-for-size')
}
