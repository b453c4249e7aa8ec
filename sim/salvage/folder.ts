/** Writes the folder of a stopped node from a list of events, damages it, and reads what a salvage has made of it. */
import assert from 'node:assert/strict'
import { appendFileSync, existsSync, mkdirSync, readdirSync, readFileSync, renameSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { crc32 } from 'node:zlib'
import { eventsRecord, installedRecord, knownRecord, makeGroup, type Pieces } from '../../src/core/records/journal.ts'
import { makeLine } from '../../src/core/records/lines.ts'
import { BLOCK_BYTES, BlockSums } from '../../src/core/records/sums.ts'
import { type SalvageOptions, salvage } from '../../src/maintenance/salvage/salvage.ts'
import { createLogger } from '../../src/platform/logger/logger.ts'
import type { Data } from '../../src/protocol/envelope.ts'
import { makeCluster, NEWEST_LEVEL } from '../../src/protocol/levels.ts'
import type { Instance, Origin, Rank } from '../../src/protocol/replica.ts'
import { createApplication, type State, withInternal } from '../../src/services/index.ts'
import { isDamaged } from '../../src/services/queues/damage.ts'
import { DEAD } from '../../src/services/queues/types.ts'
import { createDamageTracker } from '../../src/store/directory/damage-tracker.ts'
import {
  BUILTIN_CHECKPOINT_FILE,
  checkpointPath,
  initialCheckpoint,
  parseCheckpoint,
  writeCheckpointFile,
} from '../../src/store/directory/format.ts'
import { loadDirectory } from '../../src/store/directory/load.ts'
import { putMarker } from '../../src/store/directory/marker.ts'
import { openStore } from '../../src/store/directory/open.ts'
import { writeStateCache } from '../../src/store/directory/state-cache-file.ts'
import type { Store } from '../../src/store/directory/store.ts'
import { closeFiles } from '../../src/store/files/check.ts'

const app = withInternal(createApplication())
const ORIGIN = 'server-1@1' as Origin
const RANK = 1 as Rank
const TIME = 1_800_000_000_000

export class Folder {
  readonly dataDir: string
  readonly keysDir: string
  readonly directory: string
  /** The report of the last salvage. */
  report = ''
  readonly #events: { log: string; text: string }[] = []
  readonly #level: number

  constructor(dataDir: string, level = NEWEST_LEVEL) {
    this.#level = level
    this.dataDir = dataDir
    this.keysDir = join(dataDir, 'keys')
    this.directory = join(dataDir, 'server-1')
    mkdirSync(this.path('private'), { recursive: true })
    putMarker(this.directory, BUILTIN_CHECKPOINT_FILE, level)
  }

  path(name: string): string {
    return join(this.directory, name)
  }

  /** @returns the position of the event */
  add(log: string, body: Data): number {
    const n = this.#events.length + 1
    const text = makeLine({ clock: n, origin: ORIGIN, seq: n, id: `request-${n}`, time: TIME }, body)
    this.#events.push({ log, text })
    appendFileSync(this.path(`${log}.jsonl`), `{"n":${n},${text.slice(1)}`)
    return n
  }

  event(op: string, queue: string, fields: Data = {}): number {
    return this.add('queues', { op, queue, now: TIME, ...fields })
  }

  setQueue(queue: string, fields: Data = {}): number {
    const n = this.event('set', queue, fields)
    this.add('channels', { channel: queue, with: `request-${n}` })
    return n
  }

  /** Adds a list of jobs, of which about 15 fill a block. */
  addJobs(channel: string, count: number): number[] {
    this.add('queues', { op: 'add', channel, now: TIME, count })
    const payloadOf = (index: number): string => `${channel}-${index}-${'x'.repeat(1000)}`
    return Array.from({ length: count }, (_, index) =>
      this.add('publications', { channel, index, payload: payloadOf(index) }),
    )
  }

  /** Takes and finishes the next jobs. @returns the position of the finish */
  work(queue: string, jobs: readonly number[]): number {
    const lease = this.event('take', queue, { max: jobs.length })
    return this.event('finish', queue, { lease, done: jobs.map((n) => ({ n })) })
  }

  /** Adds a step to a job of the queue `q` that is in a lease. */
  addStep(parent: number, lease: number, name: string, fieldsOfAdd: Data = {}): number {
    this.add('queues', { op: 'add', channel: 'steps', now: TIME, count: 1, ...fieldsOfAdd })
    const link = { parent, parent_queue: 'q', parent_lease: lease, digest: 1 }
    return this.add('publications', { channel: 'steps', ...link, index: 0, dedupe: `${parent}/q/${name}`, payload: 1 })
  }

  /** Lets a job of the queue `q` wait for a signal without a worker. @returns the position of the wait */
  park(n: number, lease: number, name: string, ends = 0): number {
    const wait = this.event('wait', 'q', { jobs: [n], lease, waits: [{ kind: 'signal', name, index: 0 }] })
    this.event('finish', 'q', { lease, released: [n], parked: [{ n, after: ends }] })
    return wait
  }

  signal(n: number, name: string): number {
    return this.event('signal', 'q', { jobs: [n], name, json: '1' })
  }

  /** Writes a checkpoint with all lines. */
  async stop(): Promise<void> {
    const path = checkpointPath(this.directory)
    const old = existsSync(path) ? parseCheckpoint(readFileSync(path, 'utf8'), path) : initialCheckpoint(1)
    const sumsOf = (log: string) => new BlockSums().followedBy([readFileSync(this.path(`${log}.jsonl`))]).encode()
    const logs = new Set(this.#events.map(({ log }) => log))
    const files = Object.fromEntries([...logs].map((log) => [log, sumsOf(log)]))
    const position = this.#events.length
    const ends = {
      cluster: makeCluster('test', this.#level),
      position,
      clock: position,
      ordered: { [ORIGIN]: position },
    }
    await writeCheckpointFile(this.directory, { ...old, files, checkpoint: { ...old.checkpoint, ...ends } })
  }

  /** Stops with a snapshot at the last position. */
  async compact(): Promise<void> {
    await this.stop()
    await this.salvage({ isLastCopy: true })
  }

  /** Writes a used journal file with all events. */
  keepJournal(): void {
    const groups = this.#events.map(({ log, text }, index) =>
      makeGroup(eventsRecord(ORIGIN, index + 1, [[log, 1]], Buffer.from(text)), index + 1, 7),
    )
    writeFileSync(this.path('private/journal-1.free'), Buffer.concat(groups))
  }

  /**
   * Leaves the folder as a kill just after the last event does: the journal has a group for each, and no empty one.
   * @param together how many events share the last group
   * @returns the offsets at which the last group begins and ends
   */
  async kill(together = 1, quorum = 1): Promise<[start: number, end: number]> {
    const members = [
      { rank: RANK, origin: ORIGIN, instance: 'test' as Instance, endpoint: { peer: 'tcp://127.0.0.1:1' } },
    ]
    const view = { number: 1, nonce: 'test', cluster: makeCluster('test', this.#level), quorum, members }
    const recordOf = (from: number, to?: number): Pieces => {
      const events = this.#events.slice(from, to)
      const logs = events.map(({ log }): [string, number] => [log, 1])
      return eventsRecord(ORIGIN, from + 1, logs, Buffer.from(events.map(({ text }) => text).join('')))
    }
    const singles = this.#events.slice(0, -together).map((_, index) => recordOf(index, index + 1))
    const views = [...knownRecord(view), ...installedRecord({ view, position: 0, seals: {} })]
    const groups = [views, ...singles, recordOf(singles.length)].map((record, index) => makeGroup(record, index + 1, 1))
    const written = Buffer.concat(groups)
    await writeCheckpointFile(this.directory, initialCheckpoint(1))
    writeFileSync(this.path('private/journal-1.wal'), Buffer.concat([written, Buffer.alloc(4096, '\n')]))
    return [written.length - groups.at(-1)!.length, written.length]
  }

  /** Writes a state cache at the last position. Call `stop` first. */
  async keepStateCache(): Promise<void> {
    const { format, rules } = app.stateCodec
    const head = { format, rules, position: this.#events.length, files: {} }
    await writeStateCache(this.directory, head, app.stateCodec.capture(await this.state()).pieces)
  }

  edit(name: string, change: (bytes: Buffer) => void): void {
    const bytes = readFileSync(this.path(name))
    change(bytes)
    writeFileSync(this.path(name), bytes)
  }

  /**
   * Damages a file in the unlucky way in which its checksums point to one bit, which has not flipped. For that it
   * also changes some bytes from `free` on.
   */
  mimicFlippedBit(name: string, free: number, change: (bytes: Buffer) => void): void {
    this.edit(name, (bytes) => {
      const from = free - (free % BLOCK_BYTES)
      const block = bytes.subarray(from, from + BLOCK_BYTES)
      const wanted = crc32(block)
      change(bytes)
      forgeChecksum(block, free - from, wanted)
      block[free - from]! ^= 1
    })
  }

  /** Fills the line at a position with zeros. */
  zero(n: number): void {
    this.edit(`${this.#events[n - 1]!.log}.jsonl`, (bytes) => {
      const start = bytes.indexOf(`{"n":${n},"clock"`)
      bytes.fill(0, start, bytes.indexOf('\n', start) + 1)
    })
  }

  /** Salvages the folder, and takes the result as a starting server does. */
  async salvage(options: Partial<SalvageOptions> = {}): Promise<void> {
    const { dataDir, keysDir } = this
    const agree = async (report: readonly string[]): Promise<void> => {
      this.report = report.join('\n')
    }
    await salvage({ dataDir, keysDir, app, hasSecret: false, isLastCopy: false, agree, ...options })
    if (existsSync(join(dataDir, 'restored'))) renameSync(join(dataDir, 'restored'), this.directory)
  }

  /** Opens the store as a server does that finds no others, and closes it. @returns what it has said of discards */
  async start(use: (store: Store) => Promise<void> = async () => {}): Promise<string> {
    const said: string[] = []
    const write = (line: string): void => void said.push(JSON.parse(line).msg)
    const logger = createLogger({ logLevel: 'info', logFormat: 'json' }, 'test', { write })
    const { store } = await openStore({
      directory: this.directory,
      rank: RANK,
      app,
      logger,
      changes: createDamageTracker(logger),
      others: { areThere: async () => false, lend: () => assert.fail('nobody is there') },
      onFailure: assert.ifError,
      onFull: () => assert.fail('the disk is full'),
    })
    await use(store).finally(() => store.close())
    return said.filter((text) => text.includes('discard')).join('\n')
  }

  /** The state with which a server starts. @throws if it would find damage */
  async state(): Promise<State> {
    const { files, damages, recovery } = await loadDirectory(this.directory, 1, app)
    await closeFiles(files)
    if (recovery === null) throw new Error(`the folder does not start: ${damages[0]!.text}`)
    return recovery.restored.state as State
  }

  lines(log: string): Data[] {
    const texts = readFileSync(this.path(`${log}.jsonl`), 'utf8').split('\n')
    return texts.slice(0, -1).map((text) => JSON.parse(text))
  }

  /** The jobs that workers will get, and those that have died of damage. */
  async jobs(name: string): Promise<{ waiting: number[]; damaged: number[] }> {
    const queue = (await this.state()).queues.byName.get(name)
    if (queue === undefined) return { waiting: [], damaged: [] }
    const loaded = [...queue.jobs.values()]
    const backlog = this.lines('publications').filter(({ n, channel }) => channel === name && Number(n) > queue.loaded)
    return {
      waiting: [...loaded.filter(({ state }) => state !== DEAD), ...backlog].map(({ n }) => Number(n)),
      damaged: loaded.filter(isDamaged).map(({ n }) => n),
    }
  }

  /** The names of the files that the last salvage has set aside. */
  aside(): string[] {
    const folder = readdirSync(this.path('private'))
      .sort()
      .findLast((name) => name.startsWith('damaged-'))
    return folder === undefined ? [] : readdirSync(this.path(`private/${folder}`)).sort()
  }
}

/** Changes the two lowest bits of 24 bytes, so that a block has a checksum. Letters such as `x` stay printable. */
function forgeChecksum(block: Buffer, at: number, wanted: number): void {
  const flip = (bit: number): void => void block.writeUInt8(block[at + (bit >> 1)]! ^ (1 << (bit & 1)), at + (bit >> 1))
  const own = crc32(block)
  // Gaussian elimination: each row is a change of the checksum, and the bits that make it.
  const rows: [effect: number, bits: bigint][] = []
  const reduce = (row: [number, bigint]): [number, bigint] =>
    rows.reduce(
      ([effect, bits], [other, itsBits]) =>
        effect & other & -other ? [effect ^ other, bits ^ itsBits] : [effect, bits],
      row,
    )
  for (let bit = 0; bit < 48; bit++) {
    flip(bit)
    rows.push(reduce([crc32(block) ^ own, 1n << BigInt(bit)]))
    flip(bit)
  }
  const [, bits] = reduce([own ^ wanted, 0n])
  for (let bit = 0; bit < 48; bit++) if ((bits >> BigInt(bit)) & 1n) flip(bit)
  if (crc32(block) !== wanted) throw new Error('these bytes cannot give the checksum')
}

/** The positions in the lines of a report that match, where they follow a colon or the word "positions". */
export function positionsIn(report: string, line: RegExp): number[] {
  const lists = report
    .split('\n')
    .flatMap((text) => (line.test(text) && /(?::|positions) ([\d, -]+)$/.exec(text)?.[1]) || [])
  return lists
    .flatMap((list) => list.split(', '))
    .flatMap((range) => {
      const [first = 0, last = first] = range.split('-').map(Number)
      return Array.from({ length: last - first + 1 }, (_, index) => first + index)
    })
}
