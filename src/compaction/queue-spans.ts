/** A line of `queues.jsonl` names only its queue. Its channel follows from the lines that made and deleted queues. */
import type { Erasure } from '../protocol/storage.ts'
import type { Line } from './file-access.ts'
import { archivedOf, type Manifest, type QueueSpan } from './manifest.ts'

export const QUEUES = 'queues'

/**
 * The position up to which a channel's lines in `queues.jsonl` have expired. It may be above that of its messages,
 * which stay for as long as another queue has not loaded them (K6).
 */
export const storyFloorOf = (manifest: Manifest | null, channel: string): number =>
  archivedOf(manifest, QUEUES).floors.find(([name]) => name === channel)?.[1] ?? 0

export class QueueSpans {
  readonly #byQueue = new Map<unknown, QueueSpan[]>()
  /** For each channel, the positions at which an erasure has deleted its queues. No line of `queues.jsonl` says so. */
  readonly #erasedAt = new Map<string, number[]>()

  /** @param open the erasures that are open at the position up to which lines are noted */
  constructor(spans: readonly QueueSpan[], open: readonly Erasure[] = []) {
    for (const { subject, n, upTo } of open)
      if (subject?.kind === 'channel')
        this.#erasedAt.set(subject.channel, [...(this.#erasedAt.get(subject.channel) ?? []), n, upTo])
    for (const span of spans) this.#add([...span])
  }

  get all(): QueueSpan[] {
    return [...this.#byQueue.values()].flat().sort((a, b) => a[2] - b[2])
  }

  /** Takes the next line of `queues.jsonl`. */
  note({ n, fields: { op, queue, channel } }: Line): void {
    const last = this.#byQueue.get(queue)?.at(-1)
    const exists = last !== undefined && (last[3] === 0 || n < last[3])
    if (op === 'set' && !exists) this.#add([String(queue), String(channel ?? queue), n, 0])
    if (op === 'delete' && exists) last[3] = n
  }

  /** The channel of a queue's line, also if it was skipped; empty if there has never been such a queue. */
  channelOf({ n, fields: { op, queue, channel } }: Line): string {
    const span = this.#byQueue.get(queue)?.findLast(([, , since]) => since <= n)
    const isInside = span !== undefined && (span[3] === 0 || n <= span[3])
    return op === 'set' && !isInside ? String(channel ?? queue) : (span?.[1] ?? '')
  }

  #add(span: QueueSpan): void {
    const ends = this.#erasedAt.get(span[1])?.filter((n) => n > span[2]) ?? []
    if (span[3] === 0 && ends.length > 0) span[3] = Math.min(...ends)
    this.#byQueue.set(span[0], [...(this.#byQueue.get(span[0]) ?? []), span])
  }
}
