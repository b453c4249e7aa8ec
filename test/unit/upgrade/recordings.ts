/** Replays the recordings in test/vectors/rules. Nothing here writes one, because only release 0.5.0 defines them. */
import { createHash } from 'node:crypto'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { brotliDecompressSync } from 'node:zlib'
import { createBufferedEvent } from '../../../src/core/records/event.ts'
import { foldEvent } from '../../../src/core/writes/applying.ts'
import { createWindow } from '../../../src/core/writes/window.ts'
import { inCluster, makeCluster } from '../../../src/protocol/levels.ts'
import { createApplication } from '../../../src/services/index.ts'
import { createQueues, SIZES } from '../../../src/services/queues/snapshot.ts'
import type { Sizes } from '../../../src/services/queues/types.ts'
import { restoreState, stateBytes } from '../../../src/services/snapshot.ts'
import { type BuildOptions, build } from '../../../src/store/compaction/build.ts'
import type { FileAccess } from '../../../src/store/compaction/file-access.ts'

export const FOLDER = join(import.meta.dirname, '../../../../test/vectors/rules')

/** The events of a cluster that began at `level`. `entries` stands for the jobs of queues that the events lack. */
type History = {
  level: number
  fallbackHours: number
  sizes: Partial<Sizes>
  entries?: number
  events: [log: string, line: string][]
}

/** A compaction, and the files before it in Latin-1. */
type Compaction = { options: BuildOptions; files: Record<string, string> }

export type Recording = { name: string; sha256: string } & (History | Compaction)

/** A history's state is compared at up to this many positions, and at its end. */
const COMPARED_STATES = 6

const app = createApplication()

export const readRecordings = (fixture: string): Recording[] =>
  brotliDecompressSync(readFileSync(join(FOLDER, `${fixture}.jsonl.br`)))
    .toString()
    .trimEnd()
    .split('\n')
    .map((line) => JSON.parse(line))

/** The digest that this build gets from a recording. */
export const replay = (recording: History | Compaction): string =>
  'events' in recording ? digestOfHistory(recording) : digestOfCompaction(recording)

/** Covers the outcome of each event, the bytes of the states, and those of the last state after it was restored. */
function digestOfHistory({ level, fallbackHours, sizes, entries = 0, events }: History): string {
  const createState = () => ({ ...app.create(), queues: createQueues({ ...SIZES, ...sizes }) })
  const state = inCluster(createState(), makeCluster('c', level, fallbackHours))
  state.queues.entries = entries
  const engine = { app, state, window: createWindow(16), position: 0 }
  const hash = createHash('sha256')
  const interval = Math.ceil(events.length / COMPARED_STATES)
  for (const [log, line] of events) {
    const n = engine.position + 1
    const blob = Buffer.from(line)
    hash.update(`${foldEvent(engine, createBufferedEvent(n, log, `id-${n}`, blob, 0, blob.length), 1)}\n`)
    engine.position = n
    if (n % interval === 0) hash.update(stateBytes(state))
  }
  const [last, restored] = [stateBytes(state), createState()]
  restoreState(last, restored)
  return hash.update(last).update(stateBytes(restored)).digest('hex')
}

/** Covers the name and the bytes of each file that the build writes. */
function digestOfCompaction({ options, files }: Compaction): string {
  const stored = new Map(Object.entries(files).map(([path, text]) => [path, Buffer.from(text, 'latin1')]))
  const staged = new Map<string, Buffer>()
  const access: FileAccess = {
    logs: [...stored.keys()].filter((path) => !path.includes('/')).map((path) => path.replace('.jsonl', '')),
    read: (path, from, to) => stored.get(path)!.subarray(from, to),
    write: (name, bytes) => staged.set(name, Buffer.concat([staged.get(name) ?? Buffer.alloc(0), bytes])),
    rename: (name, to) => staged.set(to, staged.get(name)!).delete(name),
    share: (path, name, bytes) => staged.set(name, stored.get(path)!.subarray(0, bytes)),
  }
  build(app, access, structuredClone(options))
  const hash = createHash('sha256')
  for (const name of [...staged.keys()].sort()) hash.update(`${name}\n`).update(staged.get(name)!)
  return hash.digest('hex')
}
