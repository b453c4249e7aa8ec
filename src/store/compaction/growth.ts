/**
 * Counts the bytes that each channel and log has gained since the last compaction, and so tells whether another one may
 * free anything under a retention policy's size limit. A limit thus causes a compaction only by the lines of its own
 * channel or file (K18). The messages are counted in summaries, which save the next build from reading them (K39).
 */
import { lastPosition, NEWLINE, offsetIn } from '../../core/records/lines.ts'
import { closingQuote } from '../../protocol/bytes.ts'
import type { LogCatalog } from '../../protocol/logs.ts'
import type { RetentionPolicies, RetentionPolicy } from '../../protocol/storage.ts'
import { ALL, bytesByOwner, OVERSHOOT, policyFor, TOLERANCE } from './expiry.ts'
import { archivedOf, type Manifest } from './manifest.ts'
import { bytesAboutJobs } from './sizes.ts'
import { emptySummary, type MessageSummary, summarise } from './summary.ts'
import { GATHERED, PACES } from './timing.ts'

/** A line's own channel or queue comes before its texts and payloads. */
const HEAD_BYTES = 4096

/** A server that is further behind the compactions reads the messages. */
const MAX_SUMMARIES = 8

/** The messages after those of the span before it, up to a position. */
type Span = { upTo: number; summary: MessageSummary }

export class Growth {
  readonly manifest: Manifest | null
  readonly #catalog: LogCatalog
  readonly #channelOfQueue: Map<string, string>
  readonly #ofLogs = new Map<string, number>()
  /** Each but the last ends at a compaction's event. */
  #spans: Span[] = [{ upTo: Number.POSITIVE_INFINITY, summary: emptySummary() }]
  /** Pieces, and the lines about jobs: when those are done, the messages of a backlog may go. */
  readonly #ofChannels = new Map<string, number>()
  /** The channels that have grown since `exceeds` has looked at them. */
  readonly #unjudged = new Set<string>()
  /** The channels with queues, but without a line about jobs since the snapshot. None of their jobs has ended. */
  readonly #unworked: Set<string>
  /** K38: the channels that are above their sizes without a backlog. */
  readonly #oversized: Set<string>
  /** The bytes of pieces for each queue whose first line has not been counted yet. */
  readonly #ofUnknownQueues = new Map<string, number>()
  /** Whether jobs may have ended in a channel that the last compaction had to leave above its limit. */
  #isDraining = false
  #isExceeded = false
  /** What the snapshot has, by log and owner. */
  readonly #sizes = new Map<string, Map<string, number>>()
  readonly #aboutJobs: Map<string, number>

  constructor(catalog: LogCatalog, manifest: Manifest | null) {
    this.manifest = manifest
    this.#catalog = catalog
    this.#aboutJobs = bytesAboutJobs(catalog, archivedOf(manifest, catalog.jobs.log), manifest?.uploads)
    this.#channelOfQueue = new Map(manifest?.queues.map(([queue, channel]) => [queue, channel]))
    this.#oversized = new Set(manifest?.oversized)
    this.#unworked = new Set(manifest?.queues.flatMap(([, channel, , until]) => (until === 0 ? channel : [])))
    for (const [log, { pieces, head }] of Object.entries(manifest?.files ?? {}))
      this.#sizes.set(log, bytesByOwner([...pieces, head]))
  }

  /** Whether all lines of a log count for the sizes of their channels. */
  isByChannel(log: string): boolean {
    const { publications, jobs, pieces } = this.#catalog
    return log === publications || log === jobs.log || log === pieces.log
  }

  /** Takes whole lines of a live file. Those about jobs must come in their order. */
  add(log: string, lines: Buffer): void {
    addTo(this.#ofLogs, log, lines.length)
    if (log === this.#catalog.publications) return this.#addMessages(lines)
    const { channel: field } = this.#catalog.of(log)
    if (field === undefined) return
    const { jobs, pieces } = this.#catalog
    const ofChannel = keyOf(field)
    const ofQueue = keyOf(jobs.queue)
    for (let start = 0, end = 0; start < lines.length; start = end) {
      end = lines.indexOf(NEWLINE, start) + 1 || lines.length
      const line = lines.subarray(start, end)
      const queue = textAfter(line, ofQueue)
      const isEarlyPiece = log === pieces.log && queue !== null && !this.#channelOfQueue.has(queue)
      if (isEarlyPiece) {
        addTo(this.#ofUnknownQueues, queue, line.length)
        continue
      }
      const name = queue === null ? textAfter(line, ofChannel) : this.#channelOf(queue, log, line)
      if (name === null) continue
      addTo(this.#ofChannels, name, line.length)
      this.#unjudged.add(name)
      if (log === jobs.log) this.#unworked.delete(name)
    }
  }

  #addMessages(lines: Buffer): void {
    let rest = lines
    for (const { upTo, summary } of this.#spans) {
      if (upTo === Number.POSITIVE_INFINITY || lastPosition(rest) <= upTo)
        return summarise(this.#catalog, summary, rest, this.#unjudged)
      const end = offsetIn(rest, upTo)
      summarise(this.#catalog, summary, rest.subarray(0, end), this.#unjudged)
      rest = rest.subarray(end)
    }
  }

  /** Keeps the messages up to a position apart from later ones, unless one of those has been counted. */
  seal(position: number): void {
    const open = this.#spans.at(-1)!
    const isLate = open.summary.last > position || position <= (this.#spans.at(-2)?.upTo ?? 0)
    if (isLate || this.#spans.length === MAX_SUMMARIES) return
    open.upTo = position
    this.#spans.push({ upTo: Number.POSITIVE_INFINITY, summary: emptySummary() })
  }

  /** The summaries that end at or before a position. */
  summariesUpTo(position: number): MessageSummary[] {
    return this.#spans.filter(({ upTo }) => upTo <= position).map(({ summary }) => summary)
  }

  /**
   * Takes over the messages after this snapshot from the count before it, if that was sealed there. Call it first.
   * @returns their bytes
   */
  inherit(earlier: Growth): number {
    const sealed = earlier.#spans.findIndex(({ upTo }) => upTo === this.manifest?.position)
    if (sealed === -1) return 0
    this.#spans = earlier.#spans.slice(sealed + 1)
    const bytes = this.#spans.reduce((sum, { summary }) => sum + summary.bytes, 0)
    this.#ofLogs.set(this.#catalog.publications, bytes)
    for (const { summary } of this.#spans) for (const name of summary.channels.keys()) this.#unjudged.add(name)
    return bytes
  }

  /**
   * Whether a channel or file may have exceeded its limit by size by a quarter, with lines that can go. A channel is
   * judged only when it has grown, since a change of its policy causes a compaction anyway.
   */
  exceeds(policies: RetentionPolicies): boolean {
    const limits = { catalog: this.#catalog, policies, ownLogPolicy: null }
    for (const name of this.#unjudged) this.#judge(name, policyFor(limits, this.#catalog.publications, name))
    this.#unjudged.clear()
    // The counts do not show what rings, skipped lines or a drained backlog would free. So that is tried once a segment.
    let inDoubt = 0
    for (const [log, grown] of this.#ofLogs) {
      if (grown >= slackUnder(policyFor(limits, log, ALL), this.#sizeOf(log, ALL))) return true
      if (this.#isDraining || !this.isByChannel(log)) inDoubt += grown
    }
    return this.#isExceeded || inDoubt >= PACES.piece
  }

  #judge(channel: string, policy: RetentionPolicy | null): void {
    if (!policy?.bytes) return
    const aboutJobs = policy.countsJobs ? (this.#aboutJobs.get(channel) ?? 0) : 0
    const stored = this.#sizeOf(this.#catalog.publications, channel) + aboutJobs
    const size = this.#oversized.has(channel) ? policy.bytes : stored
    const hasBacklog = size > OVERSHOOT * policy.bytes && !policy.leastMs
    if (hasBacklog && this.#unworked.has(channel)) return
    this.#isDraining ||= hasBacklog
    const grown = this.#spans.reduce(
      (sum, { summary }) => sum + (summary.channels.get(channel)?.bytes ?? 0),
      this.#ofChannels.get(channel) ?? 0,
    )
    // Such lines will soon expire. If they took half of the gathered file, all other lines in it would be copied.
    const isBurst = grown >= PACES.piece && policy.bytes < GATHERED.pieces * PACES.piece
    this.#isExceeded ||= isBurst || grown >= slackUnder(policy, size)
  }

  #sizeOf(log: string, owner: string): number {
    return this.#sizes.get(log)?.get(owner) ?? 0
  }

  /** The first line of a new queue names its channel. */
  #channelOf(queue: string, log: string, line: Buffer): string {
    const { jobs } = this.#catalog
    if (log === jobs.log && !this.#channelOfQueue.has(queue)) {
      const channel = jobs.channelOfNew(JSON.parse(line.toString())) ?? queue
      this.#channelOfQueue.set(queue, channel)
      addTo(this.#ofChannels, channel, this.#ofUnknownQueues.get(queue) ?? 0)
    }
    return this.#channelOfQueue.get(queue) ?? queue
  }
}

/** How much lines of this size may grow before a compaction is due. */
export const slackUnder = (policy: RetentionPolicy | null | undefined, bytes: number): number =>
  policy?.bytes
    ? Math.ceil(Math.max(OVERSHOOT * policy.bytes - bytes, TOLERANCE * policy.bytes))
    : Number.POSITIVE_INFINITY

function addTo(sums: Map<string, number>, name: string, bytes: number): void {
  sums.set(name, (sums.get(name) ?? 0) + bytes)
}

const keys = new Map<string, Buffer>()

/** The bytes before the text of a field. */
const keyOf = (field: string): Buffer => keys.get(field) ?? keys.set(field, Buffer.from(`,"${field}":"`)).get(field)!

function textAfter(line: Buffer, key: Buffer): string | null {
  const at = (line.length > HEAD_BYTES ? line.subarray(0, HEAD_BYTES) : line).indexOf(key)
  if (at === -1) return null
  const text = line.toString('utf8', at + key.length, closingQuote(line, at + key.length, line.length))
  return text.includes('\\') ? JSON.parse(`"${text}"`) : text
}
