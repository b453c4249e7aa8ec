/**
 * K37: remembers whose a job is while its result outlives its message, because only the message names a key, user or
 * schedule. The snapshot has the lineage of each such job (lineage-files.ts), which consists of hashes.
 *
 * A build looks for these jobs among the lines about jobs that stay. It reads each line once, and again only if a
 * message of its span has expired. It reads none for a channel whose messages are *plain*: no erasure can name them
 * but by their positions or their channel.
 */

import type { Data } from '../../protocol/envelope.ts'
import { authorIn, jobsIn, type LogCatalog, type LogDeclaration, namedIn } from '../../protocol/logs.ts'
import type { FileAccess, Line } from './file-access.ts'
import {
  dropRecords,
  type LineageRecord,
  LineageWriter,
  readRecords,
  recordOf,
  wordOfChannel,
} from './lineage-files.ts'
import { archivedOf, type ChannelLineages, type LineageFile, type LogPart, type Manifest } from './manifest.ts'
import { PositionSet } from './positions.ts'

/** A job with a key takes about 20 bytes, and a step about 80. A compaction's room is a third of the free space. */
const RECORD_BYTES = 64
/** Their records fit into the reserve of any disk. */
const LEAST_MESSAGES = 1 << 14
/** A build has a bit for each in memory. */
const MOST_MESSAGES = 1 << 24

/** How many messages that may need a record expire in one compaction. It writes those records before it frees a byte. */
export const messagesWithin = (room: number): number =>
  Math.min(Math.max(Math.floor(room / RECORD_BYTES), LEAST_MESSAGES), MOST_MESSAGES)

/** The records of a channel's jobs among so many positions end together. */
const BATCH = 1 << 13

/** A part of a log. `read` gives its lines between two positions, with both. */
export type ReadablePart = { part: LogPart; read(first: number, last: number): Iterable<Line> }

export type LineageSources = {
  messages: readonly ReadablePart[]
  jobs: readonly ReadablePart[]
  /** The low-water marks of the messages. */
  floors: ReadonlyMap<string, number>
  channelOf(line: Line): string
}

type Span = ChannelLineages['spans'][number]

/** The reading of a span. It finds the jobs up to `floor`, and the `next` job. */
type Search = { of: ChannelLineages; span: Span; floor: number; next: number }

/** The positions of some jobs to record, and by their channels the position of their last result. */
type Batch = { first: number; last: number; untils: Map<string, number> }

/** The jobs to record. */
type Wanted = { jobs: PositionSet; batches: Map<number, Batch> }

export type WriteOptions = {
  access: FileAccess
  cut: number
  segmentBytes: number
  /** The bytes of earlier records that may be copied. */
  room: number
  /** Null without erasures. */
  isErased: ((record: LineageRecord) => boolean) | null
  /** Whether the files keep erased lines. The next compaction must find them again, although no summary has them. */
  keepsErased: boolean
}

/** Whether a message has no key, user, schedule or ancestor. */
export function isPlainMessage(messages: LogDeclaration, fields: Data): boolean {
  const { key, schedule, lineage } = messages
  if ((key && fields[key] != null) || (schedule && fields[schedule]) || (lineage && fields[lineage])) return false
  return !authorIn(messages, fields)
}

const isPlain = ({ plain: [after, before] }: ChannelLineages, n: number): boolean =>
  n > after && (before === 0 || n < before)

function want({ jobs, batches }: Wanted, job: number, channel: string, result: number): void {
  jobs.add(job)
  const index = Math.floor(job / BATCH)
  const batch = batches.get(index) ?? batches.set(index, { first: job, last: job, untils: new Map() }).get(index)!
  batch.first = Math.min(batch.first, job)
  batch.last = Math.max(batch.last, job)
  batch.untils.set(channel, result)
}

/** Leaves out the spans that have no further job, and joins those that end in the same part. */
function joined(spans: readonly Span[], parts: readonly ReadablePart[]): Span[] {
  const byPart = new Map<number, Span>()
  for (const [first, last, oldest] of spans.filter((span) => Number.isFinite(span[2]))) {
    const index = parts.findLastIndex(({ part }) => part.bytes > 0 && part.first <= last)
    const earlier = byPart.get(index)
    byPart.set(index, [earlier?.[0] ?? first, last, Math.min(earlier?.[2] ?? oldest, oldest)])
  }
  return [...byPart.values()]
}

/** For a manifest whose messages after a position have not been noted. */
export const withUnknownAfter = (lineages: readonly ChannelLineages[], position: number): ChannelLineages[] =>
  lineages.map((one) => ({ ...one, plain: [one.plain[0], one.plain[1] || position + 1] }))

export class Lineages {
  readonly #catalog: LogCatalog
  readonly #messages: LogDeclaration
  readonly #previous: Manifest | null
  readonly #channels = new Map<string, ChannelLineages>()
  #files: readonly LineageFile[]
  /** The channels that have had messages up to the previous snapshot. */
  #earlier: Set<string> | null = null

  constructor(catalog: LogCatalog, previous: Manifest | null) {
    this.#catalog = catalog
    this.#messages = catalog.of(catalog.publications)
    this.#previous = previous
    this.#files = previous?.lineageFiles ?? []
    for (const { channel, plain, read, spans } of structuredClone(previous?.lineages ?? []))
      this.#channels.set(channel, { channel, plain, read, spans })
  }

  /** Takes the position of a message after the previous snapshot that is not plain. Earlier ones must come first. */
  noteNamed(channel: string, n: number): void {
    this.#of(channel).plain[1] ||= n
  }

  /** Whether an erasure can name the message only by its position or its channel. */
  isPlain(channel: string, n: number): boolean {
    return isPlain(this.#of(channel), n)
  }

  mayNeedRecords(channel: string): boolean {
    return this.#of(channel).plain.some((n) => n > 0)
  }

  /** Those of the previous snapshot. */
  *records(access: FileAccess): Generator<LineageRecord> {
    for (const file of this.#files) yield* readRecords(access, file)
  }

  /** K32: leaves out the files that a compaction gives up. Nothing says whose their jobs are then. */
  giveUp(isLost: (name: string) => boolean): void {
    this.#files = this.#files.filter(({ name }) => !isLost(name))
  }

  /**
   * Records the jobs whose messages have expired, and whose results have not. Removes the records of erased jobs, and
   * those whose results have all expired.
   * @returns the files of the new snapshot, and whether the room has sufficed
   */
  write(sources: LineageSources, options: WriteOptions): { files: LineageFile[]; isWhole: boolean } {
    const { access, isErased, keepsErased } = options
    const writer = new LineageWriter(access, options.cut, options.segmentBytes)
    // An erased message stays in the files for as long as its results do.
    for (const record of this.#newRecords(sources)) if (!isErased?.(record)) writer.add(record)
    if (keepsErased) return { files: [...this.#files, ...writer.end()], isWhole: true }

    const firsts = new Map<string, number>()
    for (const { part } of sources.jobs.toReversed())
      for (const { name, first } of part.owners) firsts.set(wordOfChannel(name), first)
    const hasEnded = (word: string, until: number): boolean => until < (firsts.get(word) ?? Number.POSITIVE_INFINITY)
    for (const one of this.#channels.values())
      one.spans = one.spans.filter(([, last]) => !hasEnded(wordOfChannel(one.channel), last))
    const mayLose = ({ ends }: LineageFile): boolean => isErased !== null || ends.some((end) => hasEnded(...end))
    const goes = (record: LineageRecord): boolean => hasEnded(record.channel, record.until) || !!isErased?.(record)
    const { unchanged, isWhole } = dropRecords(access, this.#files, writer, { mayLose, goes }, options.room)
    return { files: [...unchanged, ...writer.end()], isWhole }
  }

  encode(channels: Iterable<string>): ChannelLineages[] {
    return [...new Set(channels)].map((name) => this.#of(name))
  }

  #of(channel: string): ChannelLineages {
    const known = this.#channels.get(channel)
    if (known !== undefined) return known
    const after = this.#hadMessages(channel) ? this.#previous!.position : 0
    return this.#channels.set(channel, { channel, plain: [after, 0], read: 0, spans: [] }).get(channel)!
  }

  #hadMessages(channel: string): boolean {
    const { pieces, head, floors } = archivedOf(this.#previous, this.#catalog.publications)
    this.#earlier ??= new Set([
      ...floors.map(([name]) => name),
      ...[...pieces, head].flatMap(({ owners }) => owners.map(({ name }) => name)),
    ])
    return this.#earlier.has(channel)
  }

  /** The records of those jobs whose messages the files still have. */
  *#newRecords(sources: LineageSources): Generator<LineageRecord> {
    const due = this.#findDue(sources)
    const wanted: Wanted = { jobs: new PositionSet(), batches: new Map() }
    for (const part of sources.jobs) this.#search(part, due, sources.channelOf, wanted)
    for (const { span, next } of [...due.values()].flat()) span[2] = next
    for (const one of [...due.keys()].map((name) => this.#of(name))) one.spans = joined(one.spans, sources.jobs)
    for (const { first, last, untils } of [...wanted.batches.values()].sort((a, b) => a.first - b.first))
      for (const { read } of sources.messages.filter(({ part }) => first <= part.last && part.first <= last))
        for (const { n, fields } of read(first, last)) {
          if (!wanted.jobs.has(n)) continue
          const named = namedIn(this.#messages, fields)
          const until = untils.get(named.channel as string)
          if (until !== undefined) yield recordOf(n, named.channel as string, named, until)
        }
  }

  /** Gives new lines their spans. @returns for each channel, a search of each span whose oldest job has expired */
  #findDue({ jobs, floors }: LineageSources): Map<string, Search[]> {
    for (const { part } of jobs)
      for (const { name, first, last = part.last } of part.owners) {
        const one = floors.has(name) ? this.#of(name) : null
        if (one === null || last <= one.read) continue
        if (this.mayNeedRecords(name)) one.spans.push([Math.max(first, one.read + 1), last, 0])
        one.read = last
      }
    const due = new Map<string, Search[]>()
    for (const [name, of] of this.#channels) {
      const floor = floors.get(name) ?? 0
      const searches = of.spans
        .filter(([, , oldest]) => oldest <= floor)
        .map((span): Search => ({ of, span, floor, next: Number.POSITIVE_INFINITY }))
      if (searches.length > 0) due.set(name, searches)
    }
    return due
  }

  #search(
    { part, read }: ReadablePart,
    due: ReadonlyMap<string, Search[]>,
    channelOf: LineageSources['channelOf'],
    wanted: Wanted,
  ): void {
    const { jobs } = this.#catalog
    const here = new Map<string, { first: number; searches: Search[] }>()
    let [from, to] = [part.last, 0]
    for (const { name, first, last = part.last } of part.owners) {
      const searches = due.get(name)?.filter(({ span }) => span[0] <= last && first <= span[1]) ?? []
      if (searches.length === 0) continue
      here.set(name, { first, searches })
      from = Math.min(from, Math.max(first, searches[0]!.span[0]))
      to = Math.max(to, Math.min(last, searches.at(-1)!.span[1]))
    }
    for (const line of here.size === 0 ? [] : read(from, to)) {
      const { n, fields } = line
      const { first = 0, searches = [] } = here.get(channelOf(line)) ?? {}
      const search = searches.find(({ span }) => span[0] <= n && n <= span[1])
      if (search === undefined || n < first || !jobs.hasResults(fields)) continue
      for (const job of jobsIn(jobs, fields) as number[]) {
        if (job < search.span[2] || isPlain(search.of, job)) continue
        if (job > search.floor) search.next = Math.min(search.next, job)
        else want(wanted, job, search.of.channel, n)
      }
    }
  }
}
