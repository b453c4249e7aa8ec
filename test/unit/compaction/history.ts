/** One server's files in memory, with the real services, for the tests of builds. */

import assert from 'node:assert/strict'
import { readHead } from '../../../src/core/records/head.ts'
import { BlockSums } from '../../../src/core/records/sums.ts'
import type { Data } from '../../../src/protocol/envelope.ts'
import { inCluster, makeCluster, NEWEST_LEVEL } from '../../../src/protocol/levels.ts'
import type { Origin } from '../../../src/protocol/replica.ts'
import { createApplication } from '../../../src/services/index.ts'
import { build, ownLogs } from '../../../src/store/compaction/build.ts'
import type { FileAccess } from '../../../src/store/compaction/file-access.ts'
import { archivedOf, filesOf, type Manifest, manifestName } from '../../../src/store/compaction/manifest.ts'
import type { SchedulerInputs } from '../../../src/store/compaction/scheduler.ts'
import { OLDEST_LEVEL } from '../../../src/upgrade/levels.ts'

export const HOUR = 3_600_000
export const WINDOW = 200

export class History {
  bytesRead = 0
  readonly app = createApplication()
  readonly state = this.app.create()
  readonly files = new Map<string, Buffer>()
  /** Every line that was ever written. */
  readonly all: { n: number; log: string; text: string; body: Data }[] = []
  base: Manifest | null = null
  time = 1_800_000_000_000
  /** The bytes of segments that the last compaction has written. */
  written = 0
  /** The files that it has read. */
  readonly opened = new Set<string>()
  readonly cluster: string

  constructor(level: number = NEWEST_LEVEL, fallbackHours = 0) {
    this.cluster = makeCluster('c', level, fallbackHours)
    inCluster(this.state, this.cluster)
  }

  add(log: string, body: Data, id = `id-${this.all.length + 1}`): number {
    const n = this.all.length + 1
    const { time, app, state } = this
    const head = { n, clock: n, origin: 'server-1@1', seq: n, id, time }
    const text = `${JSON.stringify({ ...head, ...body })}\n`
    const bytes = Buffer.from(text)
    assert.equal(
      app.folds.get(log)?.apply?.({ ...head, origin: head.origin as Origin, body }, state) ?? null,
      null,
      text,
    )
    if (log === 'publications') app.watch!.apply(readHead(n, 1, bytes, 0, bytes.length), state)
    this.files.set(`${log}.jsonl`, Buffer.concat([this.files.get(`${log}.jsonl`) ?? Buffer.alloc(0), bytes]))
    this.all.push({ n, log, text, body })
    return n
  }

  /** Much faster than `add`, which copies the file for each line. */
  addMany(log: string, body: Data, count: number): number[] {
    const path = `${log}.jsonl`
    const lines = [this.files.get(path) ?? Buffer.alloc(0)]
    const positions = Array.from({ length: count }, () => {
      this.files.delete(path)
      const n = this.add(log, body)
      lines.push(this.files.get(path)!)
      return n
    })
    this.files.set(path, Buffer.concat(lines))
    return positions
  }

  publish(channel: string, count: number, user = 'ana'): number[] {
    return Array.from({ length: count }, () => this.add('publications', { user, channel, message: 'x'.repeat(30) }))
  }

  event = (op: string, fields: Data): number => this.add('cuts', { op, now: this.time, ...fields })

  access(staged = new Map<string, Buffer>()): FileAccess {
    let lent = Buffer.alloc(0)
    return {
      logs: [...this.files.keys()].filter((path) => !path.includes('/')).map((path) => path.replace('.jsonl', '')),
      read: (path, from, to, isBorrowed) => {
        this.opened.add(path)
        const bytes = this.files.get(path)!.subarray(from, to)
        this.bytesRead += bytes.length
        if (!isBorrowed) return bytes
        lent.fill(0)
        lent = Buffer.from(bytes)
        return lent
      },
      write: (name, bytes) => {
        if (name.endsWith('.jsonl')) this.written += bytes.length
        staged.set(name, Buffer.concat([staged.get(name) ?? Buffer.alloc(0), bytes]))
      },
      rename: (name, to) => staged.set(to, staged.get(name)!).delete(name),
      share: (path, name, bytes) => staged.set(name, this.files.get(path)!.subarray(0, bytes)),
    }
  }

  /** What the compaction scheduler of a lone server sees. */
  schedulerInputs(now: number, more: Partial<SchedulerInputs> = {}): SchedulerInputs {
    const alone = { rank: 1, ranks: [1], live: [1], instances: [], isJoining: false, track: () => () => true }
    const well = { canWrite: true, isBehind: false, isUnclean: false, isFull: false, grown: 0, free: 1 << 30 }
    const base = this.base && { manifest: this.base, sha256: 'same' }
    const { storage } = this.state
    return {
      ...alone,
      ...well,
      snapshot: base,
      storage,
      catalog: this.app.catalog,
      channels: this.state.channels,
      abandonedAt: this.state.queues.uploads.abandonedAt,
      position: this.all.length,
      now,
      time: this.time,
      ...more,
    }
  }

  /** A compaction after a server has measured only so much time, whatever `time` shows. */
  cutAfter(ms: number): Manifest {
    return this.cut({ elapsed: this.#elapsed(ms) })
  }

  /** Dates all lines, and compacts again when they are so old. */
  age(ms: number, terms: Data = {}): Manifest {
    this.cut(terms)
    this.time += ms
    return this.cut(terms)
  }

  #elapsed = (ms: number) => ({ since: this.state.storage.calendar.at(-1)?.[0] ?? 0, seen: ms, ran: ms })

  /**
   * Proposes a compaction, builds it, agrees on it and switches to it. All the time that `time` shows has really
   * passed.
   */
  cut(terms: Data = {}, meanwhile = (): unknown => null): Manifest {
    const cut = this.state.storage.cuts + 1
    const usual = { ranks: [1], known: this.all.length, room: 1 << 30, piece: 2000, eager: true }
    const measured = this.state.level > OLDEST_LEVEL && { elapsed: this.#elapsed(this.time) }
    const position = this.event('cut', { cut, after: this.base?.cut ?? 0, ...usual, ...measured, ...terms })
    const options = {
      cluster: this.cluster,
      previous: this.base,
      cut,
      position,
      own: ownLogs(this.app),
      windowPositions: WINDOW,
    }
    const [staged, again] = [new Map<string, Buffer>(), new Map<string, Buffer>()]
    build(this.app, this.access(again), options)
    // Later lines make no difference.
    this.add('logins', { user: 'late' })
    meanwhile()
    this.written = 0
    this.opened.clear()
    const manifest = build(this.app, this.access(staged), options)
    assert.deepEqual(staged, again)
    this.event('built', {
      cut,
      sha256: 'same',
      ending: manifest.ending,
      ...(manifest.loss && { loss: { gaps: manifest.loss.gaps, messages: manifest.loss.messages } }),
      ...(manifest.isErased && { erasures: manifest.erasures, kept: manifest.kept }),
    })
    this.#switch(manifest, staged)
    return manifest
  }

  #switch(manifest: Manifest, staged: Map<string, Buffer>): void {
    const named = filesOf(manifest)
    for (const path of this.files.keys())
      if (path.startsWith('archive/') && !named.has(path.slice('archive/'.length))) this.files.delete(path)
    for (const [name, bytes] of staged) {
      assert.ok(named.has(name) || name === manifestName(manifest.cut), `${name} is in the manifest`)
      this.files.set(`archive/${name}`, bytes)
    }
    const stated = (bytes: Buffer) => {
      const sums = new BlockSums()
      sums.update(bytes)
      return sums.encode()
    }
    for (const [name, { bytes, sums }] of named)
      assert.deepEqual(stated(this.files.get(`archive/${name}`)!), { bytes, sums })
    for (const [log, { from, head }] of Object.entries(manifest.files)) {
      const lines = linesOf(this.files.get(`${log}.jsonl`)).filter((line) => JSON.parse(line).n > from)
      const live = Buffer.from(lines.join(''))
      this.files.set(`${log}.jsonl`, live)
      assert.deepEqual(stated(live.subarray(0, head.bytes)), { bytes: head.bytes, sums: head.sums })
    }
    this.base = manifest
  }

  /** The positions in the segments and the live file of a log. Each line must be as it was written. */
  stored(log: string): number[] {
    const paths = [...archivedOf(this.base, log).pieces.map(({ name }) => `archive/${name}`), `${log}.jsonl`]
    return paths.flatMap((path) =>
      linesOf(this.files.get(path)).map((line) => {
        const { n } = JSON.parse(line)
        assert.equal(line, this.all[n - 1]!.text)
        return n
      }),
    )
  }

  /** The files that have a text. */
  traces = (text: string): string[] => [...this.files].flatMap(([path, bytes]) => (bytes.includes(text) ? [path] : []))
}

const linesOf = (bytes: Buffer | undefined): string[] => bytes?.toString().match(/.*\n/g) ?? []
