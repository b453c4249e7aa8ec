/**
 * K37: remembers whose a job is while its result outlives its message, because only the message names a key, user or
 * schedule. The manifest has the lineage of each such job, which consists of hashes (protocol/lineage.ts).
 *
 * A build looks for these jobs among the lines about jobs that stay. It reads each line once, and again only if a
 * message of its span has expired. It reads none for a channel whose messages are *plain*: no erasure can name them
 * but by their positions or their channel.
 */

import { hashOf } from '../../protocol/hash.ts'
import { lineageBelow } from '../../protocol/lineage.ts'
import { jobsIn, type LogCatalog, type LogDeclaration, type Named, namedIn } from '../../protocol/logs.ts'
import { firstWhere } from '../../protocol/search.ts'
import type { Line } from './file-access.ts'
import { archivedOf, type ChannelLineages, type LogPart, type Manifest } from './manifest.ts'

/** A server has several copies of the manifest in memory. This is enough for about 400,000 jobs with keys. */
const MAX_BYTES = 8 << 20
/** What a job with a key takes. */
const USUAL_BYTES = 20

const RADIX = 36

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

/** The reading of a span. It finds the jobs up to `floor`, whose last result is at `until`, and the `next` job. */
type Search = { of: ChannelLineages; span: Span; floor: number; next: number; until: number; entries: string[] }

const isPlain = ({ plain: [after, before] }: ChannelLineages, n: number): boolean =>
  n > after && (before === 0 || n < before)

const jobOf = (entry: string): number => Number.parseInt(entry, RADIX)

/** The words with which the lineage begins if a job is no step. They are not stored. */
const rootOf = (n: number, channel: string): string => lineageBelow({ n, channel, key: 0 })

function entryOf(n: number, channel: string, named: Named): string {
  const {
    key,
    author: user,
    schedule,
    lineage,
  } = named as Named & Partial<Record<'author' | 'schedule' | 'lineage', string>>
  const words = lineageBelow({ n, channel, key: typeof key === 'string' ? hashOf(key) : 0, user, schedule, lineage })
  return n.toString(RADIX) + (lineage ? ` ${words}` : words.slice(rootOf(n, channel).length))
}

function* entriesIn(channels: Iterable<ChannelLineages>): Generator<[channel: string, entry: string]> {
  for (const { channel, jobs } of channels)
    for (const [, text] of jobs) for (const entry of text.split(',')) yield [channel, entry]
}

/** The recorded jobs that have a key, user, schedule or ancestor. */
export function* lineagesIn(
  channels: Iterable<ChannelLineages>,
  isWanted: (job: number) => boolean,
): Generator<[job: number, lineage: string]> {
  for (const [channel, entry] of entriesIn(channels)) {
    const [n, start] = [jobOf(entry), entry.indexOf(' ') + 1]
    if (start > 0 && isWanted(n))
      yield [n, entry[start] === 'm' ? entry.slice(start) : `${rootOf(n, channel)} ${entry.slice(start)}`]
  }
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
  readonly #channels: Map<string, ChannelLineages>
  #freeBytes = MAX_BYTES
  /** The channels that have had messages up to the previous snapshot. */
  #earlier: Set<string> | null = null
  /** The recorded jobs in rising order. */
  #recorded: Float64Array | null = null

  constructor(catalog: LogCatalog, previous: Manifest | null) {
    this.#catalog = catalog
    this.#messages = catalog.of(catalog.publications)
    this.#previous = previous
    this.#channels = new Map(previous?.lineages?.map((one) => [one.channel, structuredClone(one)]))
    for (const { jobs } of this.#channels.values()) for (const [, text] of jobs) this.#freeBytes -= text.length
  }

  /** Takes a message after the previous snapshot. */
  note(channel: string, { n, fields }: Line): void {
    const { key, author, schedule, lineage } = namedIn(this.#messages, fields)
    if (key != null || author || schedule || lineage) this.#of(channel).plain[1] ||= n
  }

  /** Records the jobs whose messages have expired, and whose results have not. */
  update(sources: LineageSources): void {
    const due = this.#findDue(sources)
    const wanted = new Map<number, Search>()
    for (const part of sources.jobs) this.#search(part, due, sources.channelOf, wanted)
    this.#readMessages(wanted, sources.messages)
    for (const { of, span, next, until, entries } of [...due.values()].flat()) {
      span[2] = next
      if (entries.length > 0) of.jobs.push([until, entries.join(',')])
    }
    for (const one of [...due.keys()].map((name) => this.#of(name))) one.spans = joined(one.spans, sources.jobs)
    this.#recorded = null
  }

  /** Whether an erasure can tell without the message if a job is its subject's. */
  knows(channel: string, n: number): boolean {
    this.#recorded ??= Float64Array.from(entriesIn(this.#channels.values()), ([, entry]) => jobOf(entry)).sort()
    const jobs = this.#recorded
    return isPlain(this.#of(channel), n) || jobs[firstWhere(jobs.length, (index) => jobs[index]! >= n)] === n
  }

  named(): Iterable<[job: number, lineage: string]> {
    return lineagesIn(this.#channels.values(), () => true)
  }

  /** Removes the records of erased jobs. */
  forget(isErased: (job: number) => boolean): void {
    for (const one of this.#channels.values())
      one.jobs = one.jobs.flatMap(([until, text]): ChannelLineages['jobs'] => {
        const left = text.split(',').filter((entry) => !isErased(jobOf(entry)))
        return left.length === 0 ? [] : [[until, left.join(',')]]
      })
  }

  /** Removes the records whose results have all expired. */
  expire(jobs: readonly ReadablePart[]): void {
    const firsts = new Map<string, number>()
    for (const { part } of jobs.toReversed()) for (const { name, first } of part.owners) firsts.set(name, first)
    for (const one of this.#channels.values()) {
      const first = firsts.get(one.channel) ?? Number.POSITIVE_INFINITY
      one.jobs = one.jobs.filter(([until]) => until >= first)
      one.spans = one.spans.filter(([, last]) => last >= first)
    }
  }

  encode(channels: Iterable<string>): ChannelLineages[] {
    return [...new Set(channels)].map((name) => this.#of(name))
  }

  #of(channel: string): ChannelLineages {
    const known = this.#channels.get(channel)
    if (known !== undefined) return known
    const after = this.#hadMessages(channel) ? this.#previous!.position : 0
    return this.#channels.set(channel, { channel, plain: [after, 0], read: 0, spans: [], jobs: [] }).get(channel)!
  }

  #hadMessages(channel: string): boolean {
    const { pieces, head, floors } = archivedOf(this.#previous, this.#catalog.publications)
    this.#earlier ??= new Set([
      ...floors.map(([name]) => name),
      ...[...pieces, head].flatMap(({ owners }) => owners.map(({ name }) => name)),
    ])
    return this.#earlier.has(channel)
  }

  /** Gives new lines their spans. @returns for each channel, a search of each span whose oldest job has expired */
  #findDue({ jobs, floors }: LineageSources): Map<string, Search[]> {
    for (const { part } of jobs)
      for (const { name, first, last = part.last } of part.owners) {
        const one = floors.has(name) ? this.#of(name) : null
        if (one === null || last <= one.read) continue
        if (one.plain.some((n) => n > 0)) one.spans.push([Math.max(first, one.read + 1), last, 0])
        one.read = last
      }
    const due = new Map<string, Search[]>()
    for (const [name, of] of this.#channels) {
      const floor = floors.get(name) ?? 0
      const searches = of.spans
        .filter(([, , oldest]) => oldest <= floor)
        .map((span): Search => ({ of, span, floor, next: Number.POSITIVE_INFINITY, until: 0, entries: [] }))
      if (searches.length > 0) due.set(name, searches)
    }
    return due
  }

  /** @param wanted gets the jobs to record, each with the search that has found its last result */
  #search(
    { part, read }: ReadablePart,
    due: ReadonlyMap<string, Search[]>,
    channelOf: LineageSources['channelOf'],
    wanted: Map<number, Search>,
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
        else if (wanted.has(job) || wanted.size * USUAL_BYTES < this.#freeBytes) {
          wanted.set(job, search)
          search.until = n
        }
      }
    }
  }

  /** Adds the entry of each job to its search, if the files have its message. */
  #readMessages(wanted: ReadonlyMap<number, Search>, messages: readonly ReadablePart[]): void {
    const jobs = Float64Array.from(wanted.keys()).sort()
    const indexOf = (n: number): number => firstWhere(jobs.length, (index) => jobs[index]! >= n)
    for (const { part, read } of messages) {
      const here = jobs.subarray(indexOf(part.first), indexOf(part.last + 1))
      for (const line of here.length === 0 ? [] : read(here[0]!, here.at(-1)!)) {
        const search = wanted.get(line.n)
        const entry = search && entryOf(line.n, search.of.channel, namedIn(this.#messages, line.fields))
        if (entry === undefined || entry.length >= this.#freeBytes) continue
        search!.entries.push(entry)
        this.#freeBytes -= entry.length + 1
      }
    }
  }
}
