/**
 * Finds out which lines of each log a compaction keeps. A log consists of "parts": its segments in `archive/`, and the
 * head of its live file, which is that file's lines up to the compaction. The manifest has a summary of each part, and
 * only the parts whose summaries may have changed are read. A line stays, has expired, is erased, or is "pinned": it
 * has expired, but an open job still needs it. The manifest calls pinned lines `held`, and low-water marks `floors`.
 */

import { lastPosition, positionAt, REFUSALS, SKIPPED } from '../../core/records/lines.ts'
import { BlockSums } from '../../core/records/sums.ts'
import { reaches } from '../../protocol/erasure.ts'
import { LEVELS } from '../../protocol/levels.ts'
import { channelIn, type LogCatalog } from '../../protocol/logs.ts'
import { type Gap, isInGap, type Loss } from '../../protocol/losses.ts'
import { CUTS_LOG, type Erasure, isPinned } from '../../protocol/storage.ts'
import { erasesRouteLines, splitsSkippedLines, sumsPins } from '../../upgrade/stored-rules.ts'
import { Authors } from './authors.ts'
import { dependentLogs, Erasing, PERHAPS, withLosses } from './erasing.ts'
import { Expiring } from './expiring.ts'
import { ALL, bytesByOwner, NO_CHANNEL, REFUSED, type RetentionLimits } from './expiry.ts'
import {
  BORROWED,
  checksumsUpTo,
  chunksOf,
  chunksUpTo,
  type FileAccess,
  type Line,
  linesIn,
  offsetBefore,
} from './file-access.ts'
import { Leftovers } from './leftovers.ts'
import { Lineages, type ReadablePart, type WriteOptions } from './lineages.ts'
import { ARCHIVE, archivedOf, type LogPart, type Manifest } from './manifest.ts'
import type { FilteredLog, FilteredPart, Judge, JudgedFiles } from './parts.ts'
import { sumOfPins, withoutPins } from './pins.ts'
import { QueueSpans } from './queue-spans.ts'
import { emptySummary, type MessageSummary, summarise, type WrittenMessages } from './summary.ts'
import { Tally, type Verdict } from './tally.ts'
import { KeptUploads } from './uploads.ts'

/** What a build must know of lost lines. The files that it reads are without them already (gaps.ts). */
export type Damage = {
  /** The files that lose lines in this compaction, and those lines. */
  paths: ReadonlySet<string>
  gaps: readonly Gap[]
  /** All files of which it gives up bytes, also those without lines. */
  lost: readonly string[]
  /** The losses of earlier compactions. */
  earlier: readonly Loss[]
  /** The queues of the state. The lines that have made them may be among the lost ones. */
  queues: readonly [queue: string, channel: string, since: number][]
}

const NO_DAMAGE: Damage = { paths: new Set(), gaps: [], lost: [], earlier: [], queues: [] }

export type FilterOptions = RetentionLimits & {
  /** The feature level at `position`. */
  level: number
  previous: Manifest | null
  position: number
  own: readonly string[]
  erasures: readonly Erasure[]
  /** With those that no compaction has taken up yet. By default these are `erasures`. */
  open?: readonly Erasure[]
  damage?: Damage
  /** The bytes that the compaction may write. Without them, any number of messages may expire. */
  room?: number
  /** The usual size of a segment. Without it, sizes are met line by line also under load (K38). */
  piece?: number
  /** What the server knows of the messages that it has written. These are not read. */
  written?: WrittenMessages | null | undefined
}

export class LineFilter implements JudgedFiles {
  readonly catalog: LogCatalog
  readonly logs = new Map<string, FilteredLog>()
  readonly spans: QueueSpans
  /** How many lines each erasure has in the files. */
  readonly counts = new Map<number, number>()
  /** The jobs whose results go only because nothing says whose they are. */
  readonly unclaimed = new Set<number>()
  /** Null without erasures. */
  leftovers: Leftovers | null = null
  readonly authors: Authors
  /** Null below the level of K37. */
  readonly lineages: Lineages | null
  readonly uploads: KeptUploads
  readonly expiring: Expiring
  /** The positions of the messages whose payloads lose a piece in this compaction. */
  readonly lostPayloads: number[] = []
  readonly #damage: Damage
  readonly #access: FileAccess
  readonly #options: FilterOptions
  #erasing: Erasing | null = null
  #discarded: ReadonlySet<number> | null = null

  constructor(access: FileAccess, options: FilterOptions) {
    const { catalog, previous, own, erasures } = options
    this.catalog = catalog
    this.#access = access
    this.#options = options
    this.#damage = options.damage ?? NO_DAMAGE
    this.authors = new Authors(previous)
    this.lineages = options.level >= LEVELS.removals ? new Lineages(catalog, previous) : null
    this.lineages?.giveUp((name) => this.#damage.lost.includes(`${ARCHIVE}/${name}`))
    this.uploads = new KeptUploads(catalog, previous, options.holds)
    this.spans = new QueueSpans(catalog.jobs, previous?.queues ?? [], options.open ?? erasures)
    const { gaps, queues } = this.#damage
    if (gaps.length > 0) this.spans.expect(queues.filter(([, , since]) => since > (previous?.position ?? 0)))
    // A line may depend on those of the files before it.
    const order = (log: string): number => (log === catalog.pieces.log ? -2 : dependentLogs(catalog).indexOf(log))
    const logs = [...new Set([...access.logs, ...Object.keys(previous?.files ?? {})])].sort()
    for (const log of logs.sort((a, b) => order(a) - order(b))) this.#extend(log)
    this.spans.reach(options.position)
    const queued = new Set(this.spans.all.map(([, channel]) => channel))
    if (gaps.length > 0) this.#takeLoss()
    const filtered = [...this.logs.values()].filter(({ log }) => own.includes(log) && log !== catalog.pieces.log)
    if (erasures.length > 0) this.#erase(filtered, queued)
    else if (splitsSkippedLines(options.level)) this.#renewOwners()
    this.expiring = new Expiring(
      this,
      options,
      (channel) => queued.has(channel) && !!this.lineages?.mayNeedRecords(channel),
    )
    this.expiring.apply(filtered)
    this.#filterPieces()
  }

  /** Writes the files of lineages. Call it last, because it has to know whether erased lines stay. */
  writeLineages(options: Omit<WriteOptions, 'access' | 'isErased'>): ReturnType<Lineages['write']> {
    const { publications, jobs } = this.catalog
    const erasing = this.#erasing
    const sources = {
      messages: this.#readablePartsOf(publications),
      jobs: this.#readablePartsOf(jobs.log),
      floors: this.logs.get(publications)?.floors ?? new Map(),
      channelOf: (line: Line) => this.spans.channelOf(line),
    }
    const isErased: WriteOptions['isErased'] = erasing && (({ job }) => erasing.erasesJob(job))
    return this.lineages?.write(sources, { ...options, access: this.#access, isErased }) ?? { files: [], isWhole: true }
  }

  #readablePartsOf(log: string): ReadablePart[] {
    const file = this.logs.get(log)
    return (file?.parts ?? []).map((filtered) => ({
      part: filtered.part,
      read: (first, last) => this.linesBetween(file!, filtered, first, last),
    }))
  }

  /** The channel or upload with which a line expires, or ALL. */
  ownerOf(file: string, line: Line): string {
    const owner = this.#namedOwnerOf(file, line)
    if (owner !== ALL || file !== SKIPPED || !splitsSkippedLines(this.#options.level)) return owner
    return line.log === REFUSALS ? REFUSED : NO_CHANNEL
  }

  /** K29: a large value goes whole, and the summaries of damaged parts still count their lost lines. */
  #takeLoss(): void {
    const { catalog, uploads } = this
    const { gaps, paths } = this.#damage
    const ofPieces = gaps.filter(({ log }) => log === catalog.pieces.log)
    for (const [upload, log, n] of uploads.named) {
      if (isInGap(gaps, log, n)) uploads.drop(upload)
      else if (log === catalog.publications && ofPieces.some(({ first, last }) => upload <= last && first <= n))
        if (this.#piecesOf(n).some((piece) => isInGap(ofPieces, catalog.pieces.log, piece))) this.lostPayloads.push(n)
    }
    for (const file of this.logs.values())
      for (const filtered of file.parts.filter(({ path }) => paths.has(path))) {
        filtered.isDamaged = true
        this.measure(file, filtered, (_, __, same) => same)
      }
  }

  /** The positions of the pieces of a message's payload. */
  #piecesOf(n: number): readonly number[] {
    const file = this.logs.get(this.catalog.publications)!
    const filtered = file.parts.find(({ part }) => n <= part.last)
    const [line] = filtered === undefined ? [] : this.linesBetween(file, filtered, n, n)
    return (line && this.catalog.of(file.log).largeValues?.(line.fields)?.[0]?.pieces) ?? []
  }

  /** Stored summaries may have other owners for the skipped lines without a channel. */
  #renewOwners(): void {
    const file = this.logs.get(SKIPPED)
    for (const filtered of file?.parts ?? [])
      if (filtered.part.owners.some(({ name }) => name === ALL)) this.measure(file!, filtered, (_, __, same) => same)
  }

  #namedOwnerOf(file: string, line: Line): string {
    const { catalog } = this
    if (line.log === catalog.jobs.log) return this.spans.channelOf(line)
    if (file === catalog.pieces.log) return String(catalog.pieces.uploadOf(line.n, line.fields))
    if (file !== catalog.publications && file !== SKIPPED) return ALL
    const channel = channelIn(catalog.of(line.log), line.fields)
    return typeof channel === 'string' ? channel : ALL
  }

  verdictOf(file: FilteredLog, line: Line, owner: string): Verdict {
    const { log } = file
    if (line.log === this.catalog.pieces.log) {
      if (log !== SKIPPED && this.uploads.keeps(owner)) return 'stays'
      return this.#erasing?.mayOwnPiece(line) ? PERHAPS : 'expired'
    }
    const erasure = this.#erasing?.find(log, line, owner)
    if (erasure !== undefined) return erasure
    if (this.#erasing !== null && this.#goesWithAnyErasure(log, line)) return PERHAPS
    return this.#discarded?.has(line.n) ? 'expired' : this.verdictOfMarks(file, line.n, owner)
  }

  /** The line as a rewrite would store it. */
  keptOf(line: Line, owner: string, verdict: Verdict): Line {
    return this.#erasing === null || typeof verdict !== 'string' ? line : this.#erasing.trim(line, owner)
  }

  /** Lets single lines expire. No mark remembers them, so each build must name them again. It serves only one file. */
  discard(file: FilteredLog, positions: ReadonlySet<number>): void {
    this.#discarded = positions
    for (const filtered of file.parts) this.measure(file, filtered, (_, __, same) => same)
  }

  verdictOfMarks({ log, floors }: FilteredLog, n: number, owner: string): Verdict {
    if (n > (floors.get(owner) ?? 0) && n > (floors.get(ALL) ?? 0)) return 'stays'
    return isPinned(this.#options.holds, log, n) ? 'held' : 'expired'
  }

  /**
   * Any field of a route may name the subject, such as the key of a binding. The state has the routes that still count.
   * A skipped line may have the preview of a value that was then stored under another id (H7).
   */
  #goesWithAnyErasure(file: string, { n, log, fields }: Line): boolean {
    const { catalog, erasures, level, own } = this.#options
    const { onlyForState, largeValues } = catalog.of(log)
    const mayTell = onlyForState || (file === SKIPPED && largeValues?.(fields)?.length)
    if (!erasesRouteLines(level) || log === CUTS_LOG || !mayTell) return false
    return own.includes(log) && erasures.some((erasure) => !erasure.byUser && reaches(erasure, n))
  }

  /** Calls `visit` for each line of a part from an offset on. It must neither keep the bytes, nor read a part. */
  readPart(
    file: FilteredLog,
    { path, part }: FilteredPart,
    from: number,
    visit: (line: Line, owner: string, verdict: Verdict) => void,
  ): void {
    for (const chunk of chunksOf(this.#access, path, from, part.bytes, BORROWED))
      for (const line of linesIn(this.catalog, file.log, chunk)) {
        const owner = this.ownerOf(file.log, line)
        const verdict = this.verdictOf(file, line, owner)
        visit(this.keptOf(line, owner, verdict), owner, verdict)
      }
  }

  /** The lines of a part between two positions, with both. Each is valid until the next one is read. */
  *linesBetween({ log }: FilteredLog, { path, part }: FilteredPart, first: number, last: number): Generator<Line> {
    const from = first <= part.first ? 0 : offsetBefore(this.#access, path, part.bytes, first)
    for (const chunk of chunksOf(this.#access, path, from, part.bytes, BORROWED))
      for (const line of linesIn(this.catalog, log, chunk)) {
        if (line.n > last) return
        if (line.n >= first) yield line
      }
  }

  /** Adds the lines since the last snapshot to the head of a live file. */
  #extend(log: string): void {
    const { catalog, previous, position, own } = this.#options
    const { pieces: segments, from, head, floors } = archivedOf(previous, log)
    const hasMessages = log === catalog.publications && own.includes(log)
    const written = hasMessages ? this.#options.written : null
    const known = written?.summaries ?? []
    const start = known.reduce((sum, { bytes }) => sum + bytes, head.bytes)
    const sums = BlockSums.from(written ? checksumsUpTo(this.#access, `${log}.jsonl`, written.file, start) : head)
    const tally = new Tally(this.uploads.bytesOf, head)
    const unknown = emptySummary()
    let { first, last } = head
    const firstLost = this.#damage.gaps.find((gap) => gap.log === log)?.first ?? Number.POSITIVE_INFINITY
    const hasFile = this.#access.logs.includes(log)
    for (const chunk of hasFile ? chunksUpTo(this.#access, log, start, position, BORROWED) : []) {
      sums.update(chunk)
      if (hasMessages) {
        summarise(catalog, unknown, chunk)
        continue
      }
      first ||= positionAt(chunk, 0)
      last = lastPosition(chunk)
      for (const line of own.includes(log) ? linesIn(catalog, log, chunk) : []) {
        if (log === catalog.jobs.log && line.n > firstLost) this.spans.assume(line)
        if (log === catalog.jobs.log) this.spans.note(line)
        const owner = this.ownerOf(log, line)
        this.uploads.note(log, line, owner)
        tally.add(line, owner, log === SKIPPED && line.log === catalog.pieces.log ? 'expired' : 'stays')
      }
    }
    for (const summary of [...known, unknown].filter(({ bytes }) => bytes > 0)) {
      const firstOfSummary = this.#takeMessages(summary, tally)
      first ||= firstOfSummary
      last = summary.last
    }
    // Servers differ in which empty files they have.
    if (last === 0 && from === 0 && !this.#damage.paths.has(`${log}.jsonl`)) return
    const part = this.withDead({ ...head, ...sums.encode(), first, last, owners: tally.owners }, tally.dead)
    const parts: FilteredPart[] = segments.map(({ name, ...part }) => ({
      path: `${ARCHIVE}/${name}`,
      name,
      part,
      erased: 0,
    }))
    parts.push({ path: `${log}.jsonl`, name: null, part, erased: 0 })
    this.logs.set(log, { log, from, parts, floors: new Map(floors) })
    if (log === catalog.pieces.log) this.uploads.sizes = bytesByOwner([...segments, part])
  }

  /** @returns the position of the first message */
  #takeMessages({ channels, uploads }: MessageSummary, tally: Tally): number {
    const inPieces = new Map<string, number>()
    for (const [upload, n, channel] of uploads.toSorted((a, b) => a[1] - b[1])) {
      this.uploads.name(upload, this.catalog.publications, n, channel)
      inPieces.set(channel, (inPieces.get(channel) ?? 0) + this.uploads.bytesOf(n))
    }
    const inOrder = [...channels.values()].sort((a, b) => a.first - b.first)
    for (const { authors, firstNamed, ...messages } of inOrder) {
      const { name, bytes } = messages
      if (authors !== 0n) this.authors.add(name, authors)
      if (Number.isFinite(firstNamed)) this.lineages?.noteNamed(name, firstNamed)
      tally.extend({ ...messages, bytes: bytes + (inPieces.get(name) ?? 0) })
    }
    return inOrder[0]!.first
  }

  /** An erasure trusts no summary: it reads every line, except those of uploads. */
  #erase(files: readonly FilteredLog[], queued: ReadonlySet<string>): void {
    const { catalog, erasures, holds, previous, position, level } = this.#options
    const floors = new Map(archivedOf(previous, catalog.publications).floors)
    const losses = [...this.#damage.earlier, { n: position, gaps: this.#damage.gaps }]
    const madeAt = new Map<unknown, number>(this.#damage.queues.map(([queue, , since]) => [queue, since]))
    const facts: Parameters<typeof withLosses>[0] = {
      hasQueues: (channel) => queued.has(channel),
      isUnknown: (channel, n) =>
        n <= (floors.get(channel) ?? 0) &&
        !isPinned(holds, catalog.publications, n) &&
        !this.lineages?.isPlain(channel, n),
      mayHaveWritten: (user, channel, n) => this.authors.mayHaveWritten(user, channel, n),
      shared: previous?.shared ?? [],
    }
    this.#erasing = new Erasing(catalog, erasures, withLosses(facts, catalog, losses, madeAt), level >= LEVELS.removals)
    for (const record of this.lineages?.records(this.#access) ?? []) this.#erasing.note(record)
    for (const { n } of erasures) this.counts.set(n, 0)
    this.leftovers = new Leftovers(catalog, this.#erasing, erasures, previous)
    for (const file of files)
      for (const filtered of file.parts)
        this.measure(file, filtered, (line, owner, verdict) => {
          const whole = line.trimmed?.whole ?? line
          const erasure = typeof verdict === 'string' ? line.trimmed?.by : verdict
          if (erasure !== undefined && erasure !== PERHAPS && line.log !== CUTS_LOG)
            this.counts.set(erasure.n, this.counts.get(erasure.n)! + 1)
          const unclaimed = erasure === undefined ? [] : this.#erasing!.unclaimedIn(whole, owner)
          // Nobody can read a result that has expired or had no effect.
          if (file.log !== SKIPPED && this.verdictOfMarks(file, line.n, owner) === 'stays')
            for (const job of unclaimed) this.unclaimed.add(job)
          this.leftovers!.note(file.log, line, owner, typeof verdict !== 'string')
          // The result of an erased job also loses its pieces if its line stays for the sake of other jobs.
          for (const { began, job } of catalog.of(file.log).largeValues?.(whole.fields) ?? [])
            if (typeof verdict !== 'string' || this.#erasing!.erasesJob(job) || unclaimed.includes(job!))
              this.uploads.drop(began)
          return verdict
        })
  }

  /** Adds the checksum of the pinned positions to a part whose pinned lines have just been counted. */
  withPins(log: string, part: LogPart): LogPart {
    const { level, holds } = this.#options
    return !sumsPins(level) || part.held === 0 ? withoutPins(part) : { ...part, pins: sumOfPins(holds, log, part) }
  }

  /** Call this after all other lines have been judged. Only an erasure reads a part, and only if some of it stays. */
  #filterPieces(): void {
    const file = this.logs.get(this.catalog.pieces.log)
    if (file === undefined) return
    for (const [upload, log, n, channel] of this.uploads.named)
      if (this.verdictOfMarks(this.logs.get(log)!, n, channel) === 'expired') this.uploads.drop(upload)
    for (const filtered of file.parts) {
      const owners = filtered.part.owners.filter(({ name }) => this.uploads.keeps(name))
      const dead = owners.reduce((rest, { bytes }) => rest - bytes, filtered.part.bytes)
      filtered.part = this.withDead({ ...filtered.part, owners }, dead)
      if (this.#erasing !== null && dead > 0 && owners.length > 0) this.measure(file, filtered, (_, __, same) => same)
    }
  }

  withDead(part: LogPart, dead: number): LogPart {
    return { ...part, dead, deadAt: dead === 0 ? 0 : part.deadAt || this.#options.now }
  }

  /** Reads a whole part, and gives it a new summary. */
  measure(file: FilteredLog, filtered: FilteredPart, judge: Judge): void {
    const { part } = filtered
    const tally = new Tally(this.uploads.bytesOf)
    this.readPart(file, filtered, 0, (line, owner, verdict) => tally.add(line, owner, judge(line, owner, verdict)))
    const { owners, dead, held, erased } = tally
    filtered.part = this.withPins(file.log, this.withDead({ ...part, owners, held }, dead))
    filtered.erased = erased
  }
}
