/**
 * Tells the compaction scheduler whether a retention policy's size limit may be exceeded. For that, every line that was
 * written since the last compaction must be passed exactly once to `Growth`, which counts the bytes of each channel.
 * Nothing is counted until the scheduler first asks. From then on, the large logs are counted as they are written, and
 * only the byte ranges that this has missed, the "gaps", are read from the files in the background. Without a
 * gap, the summaries of the messages serve the next build, and those of later messages outlast the switch.
 *
 * A compaction removes old lines, and its manifest describes the result. In a log's file, the lines since the
 * compaction begin at offset `head.bytes`.
 */

import type { LogCatalog } from '../../protocol/logs.ts'
import type { RetentionPolicies } from '../../protocol/storage.ts'
import { asBuffer } from '../compaction/file-access.ts'
import { Growth } from '../compaction/growth.ts'
import { archivedOf } from '../compaction/manifest.ts'
import type { MessageSummary } from '../compaction/summary.ts'
import type { PublicFiles } from '../files/files.ts'
import { chunkAfter } from '../files/lines.ts'

const CHUNK_BYTES = 512 * 1024

type Gap = { log: string; start: number; end: number }

/**
 * Counts the lines after one compaction. In each file, every byte from the compaction up to the file's entry in
 * `#seenEnds` has been counted or is in a gap.
 */
class GrowthCounter {
  readonly #growth: Growth
  readonly #jobsLog: string
  readonly #messagesLog: string
  readonly #files: PublicFiles
  readonly #signal: AbortSignal
  readonly #seenEnds = new Map<string, number>()
  readonly #gaps: Gap[] = []
  #isReading = false
  /** Lines that cannot be read may belong to any channel, so after a failure every limit counts as exceeded. */
  #hasFailed = false

  constructor(catalog: LogCatalog, files: PublicFiles, signal: AbortSignal, earlier: GrowthCounter | null) {
    this.#growth = new Growth(catalog, files.archive.manifest)
    this.#jobsLog = catalog.jobs.log
    this.#files = files
    this.#signal = signal
    this.#messagesLog = catalog.publications
    const log = this.#messagesLog
    if (earlier === null || !earlier.#hasAllMessages) return
    this.#seenEnds.set(log, this.#seenEndOf(log) + this.#growth.inherit(earlier.#growth))
  }

  /** Whether no message is missing before the last one that was counted. */
  get #hasAllMessages(): boolean {
    return !this.#hasFailed && !this.#gaps.some(({ log }) => log === this.#messagesLog)
  }

  seal(position: number): void {
    this.#growth.seal(position)
  }

  summariesUpTo(position: number): MessageSummary[] {
    return this.#hasAllMessages ? this.#growth.summariesUpTo(position) : []
  }

  get isCurrent(): boolean {
    return this.#growth.manifest === this.#files.archive.manifest
  }

  countWritten(log: string, offset: number, lines: Uint8Array): void {
    const end = this.#seenEndOf(log)
    // Skips lines that are counted or in a gap already. Only the large logs (messages, jobs, and pieces of large
    // values) are `isByChannel`; the others are left to `#readGaps`.
    if (offset < end || !this.#growth.isByChannel(log)) return
    // Lines about jobs must be counted in order, because only a queue's first line names its channel. So while earlier
    // lines of that log are uncounted, these lines are left for a later gap.
    const mustWait = log === this.#jobsLog && (offset > end || this.#gaps.some((gap) => gap.log === log))
    if (mustWait) return
    this.#addGapUpTo(log, offset)
    this.#seenEnds.set(log, offset + lines.length)
    try {
      this.#growth.add(log, asBuffer(lines))
    } catch {
      this.#hasFailed = true
    }
  }

  exceeds(policies: RetentionPolicies): boolean {
    if (this.#hasFailed || this.#growth.exceeds(policies)) return true
    if (!this.#isReading) void this.#readGaps()
    return false
  }

  #seenEndOf(log: string): number {
    return this.#seenEnds.get(log) ?? archivedOf(this.#growth.manifest, log).head.bytes
  }

  #addGapUpTo(log: string, end: number): void {
    const start = this.#seenEndOf(log)
    if (end <= start) return
    this.#gaps.push({ log, start, end })
    this.#seenEnds.set(log, end)
  }

  async #readGaps(): Promise<void> {
    this.#isReading = true
    try {
      for (const { log, length } of this.#files.readable()) this.#addGapUpTo(log, length)
      while (this.#gaps.length > 0 && this.isCurrent && !this.#signal.aborted) {
        const gap = this.#gaps[0]!
        const lines = await chunkAfter(this.#files.find(gap.log)!, gap, CHUNK_BYTES)
        // The next counter may have inherited the summaries.
        if (!this.isCurrent) break
        this.#growth.add(gap.log, lines)
        gap.start += lines.length
        if (gap.start >= gap.end) this.#gaps.shift()
      }
    } catch {
      this.#hasFailed = true
    }
    this.#isReading = false
  }
}

export type GrowthWatch = {
  /** For the scheduler. It answers by what was counted so far, and starts to read the gaps. */
  exceedsLimit(policies: RetentionPolicies): boolean
  /** Call this with the position of a compaction's event, before later lines are written. */
  seal(position: number): void
  /** The summaries of the first messages after the snapshot. None of these is after the position. */
  summariesUpTo(position: number): MessageSummary[]
}

export function watchGrowth(catalog: LogCatalog, files: PublicFiles, signal: AbortSignal): GrowthWatch {
  let counter: GrowthCounter | null = null
  const current = (): GrowthCounter => {
    if (!counter?.isCurrent) counter = new GrowthCounter(catalog, files, signal, counter)
    return counter
  }
  return {
    exceedsLimit(policies) {
      files.onWritten ??= (log, offset, lines) => current().countWritten(log, offset, lines)
      return current().exceeds(policies)
    },
    seal: (position) => void (counter && current().seal(position)),
    summariesUpTo: (position) => (counter ? current().summariesUpTo(position) : []),
  }
}
