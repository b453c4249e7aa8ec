/** Shrinks segments, rings and caps in a copy of the build, so that a few megabytes behave as years of data do. */
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'

const KIB = 1024
export const SEGMENT_BYTES = 256 * KIB

/** By compiled file, the new value of each constant or field. `outer.name` is the first `name` after `outer`. */
const SHRUNKEN: Readonly<Record<string, Record<string, number>>> = {
  'store/compaction/timing.js': { piece: SEGMENT_BYTES, much: SEGMENT_BYTES / 8 },
  'store/compaction/build.js': { OWN_LOG_SHARE: 1 / 256 },
  'protocol/calendar.js': { SHARE: 1 / 3 },
  'protocol/storage.js': { keep_bytes: 1024 * KIB },
  // A timer fires only once while days are skipped.
  'server/queues/uploads/idle-uploads.js': { CHECKS: 2 },
  'core/state.js': { checkpointBytes: SEGMENT_BYTES },
  'core/writes/window.js': { WINDOW_POSITIONS: 2000 },
  'store/journal/segments.js': { SEGMENT_BYTES },
  'store/directory/checked.js': { CHECKED_AT_ONCE: 2 * SEGMENT_BYTES },
  'store/directory/state-cache.js': { CACHE_AFTER_BYTES: SEGMENT_BYTES / 2 },
  'store/directory/guard.js': { SMALL_BYTES: 8 * KIB },
  'store/files/files.js': { MAX_RECENT_BYTES: 8 * KIB },
  'store/files/last-lines.js': { MESSAGES_BYTES: 32 * KIB, JOB_LINES_BYTES: 8 * KIB },
  'store/files/index/nodes.js': { stretchBytes: 16 * KIB },
  'services/queues/snapshot.js': { ready: 40, tail: 20, load: 20, entries: 400, dedupe: 16 },
  'services/storage/compactions.js': { KEPT_SNAPSHOTS: 8 },
  'services/queues/memory-limits.js': { PACKED_BUDGET: 1200 },
  'store/directory/disk-full.js': { MAX_WRITE_BYTES_PER_MS: 200 },
  'services/queues/dedupe.js': { BUCKETS: 16 },
  'services/queues/jobs.js': { MAX_WORKERS: 4 },
  'protocol/frozen.js': {
    queues: 60,
    policies: 20,
    askedPolicies: 19,
    schedules: 20,
    scheduleBytes: 64 * KIB,
    'routes.count': 120,
    'served.names': 20,
    'routes.bytes': 64 * KIB,
    openErasures: 20,
    receipts: 4,
  },
  'protocol/served.js': { names: 20 },
  'protocol/limits.js': { uploads: 20, uploadsWithShares: 40 },
  'server/clients/subscriptions.js': { MAX_REMEMBERED: 8 },
  'server/caps.js': { NAMES: 40 },
  'store/archive/fetch.js': { MAX_MANIFEST_BYTES: 8 * KIB },
  'amqp/listener/limits.js': {
    connections: 30,
    'all.channels': 60,
    'all.consumers': 60,
    memoryQueues: 20,
    exchanges: 30,
    countedExchanges: 4,
    bindings: 200,
    storedDefinitions: 40,
    memoryBytes: 2048 * KIB,
    unackedBytes: 2048 * KIB,
  },
}

/** The result of each function that has no place in a simulated process. */
const BYPASSED: Readonly<Record<string, Record<string, string>>> = {
  // The simulated network has no Unix sockets.
  'platform/disk/lock.js': {
    lockDirectory: 'makeDirectory(directory).then(() => ({ async release() {}, async moveInside() {} }))',
  },
  // It would read all code twice for each compaction.
  'server/storage/own-code.js': { digestCode: "''" },
}

const placeOf = (name: string): string =>
  name === name.toUpperCase()
    ? `(?<start>const ${name} = )[^;]+`
    : `(?<start>\\b${name.replace('.', ': \\{[^}]*?\\b')}: )(?:\\w+\\(.*\\)|[1-9][^,;}\\n]*)`

/** @throws if a name is not defined in its file */
export function shrink(copy: string): void {
  const change = (file: string, name: string, place: string, text: string): void => {
    const [path, pattern] = [join(copy, 'dist/src', file), new RegExp(place)]
    const source = readFileSync(path, 'utf8')
    if (!pattern.test(source)) throw new Error(`sim/year/shrink.ts: ${name} is not defined in ${file}`)
    writeFileSync(path, source.replace(pattern, text))
  }
  for (const [file, values] of Object.entries(SHRUNKEN))
    for (const [name, value] of Object.entries(values)) change(file, name, placeOf(name), `$<start>${value}`)
  for (const [file, results] of Object.entries(BYPASSED))
    for (const [name, result] of Object.entries(results))
      change(file, name, `function ${name}\\(.*\\{`, `$& return ${result};`)
}
