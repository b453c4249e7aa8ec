/** A line about jobs names only its queue. Its channel follows from the lines that made and deleted queues. */
import type { JobLines } from '../../protocol/logs.ts'
import type { Erasure } from '../../protocol/storage.ts'
import type { Line } from './file-access.ts'
import type { QueueSpan } from './manifest.ts'

export class QueueSpans {
  readonly #lines: JobLines
  readonly #byQueue = new Map<unknown, QueueSpan[]>()
  /** For each channel, the positions at which an erasure has deleted its queues. No line about jobs says so. */
  readonly #erasedAt = new Map<string, number[]>()
  #expected: [queue: string, channel: string, since: number][] = []

  /** @param open the erasures that are open at the position up to which lines are noted */
  constructor(lines: JobLines, spans: readonly QueueSpan[], open: readonly Erasure[] = []) {
    this.#lines = lines
    for (const { subject, n, upTo } of open)
      if (subject?.kind === 'channel')
        this.#erasedAt.set(subject.channel, [...(this.#erasedAt.get(subject.channel) ?? []), n, upTo])
    for (const span of spans) this.#add([...span])
  }

  get all(): QueueSpan[] {
    return [...this.#byQueue.values()].flat().sort((a, b) => a[2] - b[2])
  }

  /** Names queues that get their spans even if the lines that made them, or deleted their namesakes, are lost. */
  expect(queues: readonly [queue: string, channel: string, since: number][]): void {
    this.#expected = queues.toSorted((a, b) => b[2] - a[2])
  }

  /**
   * Call this with the next line about jobs after lost ones. If its queue has no span, the queue was made in the gap and
   * has been deleted since. Nothing names its channel then, so the lines go with the usual one, which has its name.
   */
  assume({ n, fields }: Line): void {
    this.reach(n)
    const queue = fields[this.#lines.queue]
    const last = this.#byQueue.get(queue)?.at(-1)
    const exists = last !== undefined && (last[3] === 0 || n < last[3])
    if (typeof queue !== 'string' || exists || this.#lines.channelOfNew(fields) !== null) return
    this.#add([queue, last?.[1] ?? queue, n, 0])
  }

  /** Begins the spans of the expected queues that were made up to a position. */
  reach(n: number): void {
    while ((this.#expected.at(-1)?.[2] ?? Number.POSITIVE_INFINITY) <= n) {
      const [queue, channel, since] = this.#expected.pop()!
      const last = this.#byQueue.get(queue)?.at(-1)
      if (last?.[3] === 0) last[3] = since - 1
      this.#add([queue, channel, since, 0])
    }
  }

  /** Takes the next line about jobs. */
  note({ n, fields }: Pick<Line, 'n' | 'fields'>): void {
    if (this.#expected.length > 0) this.reach(n)
    const queue = fields[this.#lines.queue]
    const channel = this.#lines.channelOfNew(fields)
    const last = this.#byQueue.get(queue)?.at(-1)
    const exists = last !== undefined && (last[3] === 0 || n < last[3])
    if (channel !== null && !exists) this.#add([String(queue), channel, n, 0])
    if (exists && this.#lines.deletesQueue(fields)) last[3] = n
  }

  /** The channel of a queue's line, also if it was skipped; empty if there has never been such a queue. */
  channelOf(line: Line): string {
    const { n, fields } = line
    const own = this.#lines.ownChannel(fields)
    if (own !== null) return own
    const span = this.spanOf(line)
    const isInside = span !== undefined && (span[3] === 0 || n <= span[3])
    return (isInside ? null : this.#lines.channelOfNew(fields)) ?? span?.[1] ?? ''
  }

  /** The last span of a line's queue that has begun by then. */
  spanOf({ n, fields }: Line): QueueSpan | undefined {
    return this.#byQueue.get(fields[this.#lines.queue])?.findLast(([, , since]) => since <= n)
  }

  #add(span: QueueSpan): void {
    const ends = this.#erasedAt.get(span[1])?.filter((n) => n > span[2]) ?? []
    if (span[3] === 0 && ends.length > 0) span[3] = Math.min(...ends)
    if (this.#byQueue.has(span[0])) this.#byQueue.get(span[0])!.push(span)
    else this.#byQueue.set(span[0], [span])
  }
}
