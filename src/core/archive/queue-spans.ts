/** A line of `queues.jsonl` names only its queue. Its channel follows from the lines that made and deleted queues. */
import type { QueueSpan } from './manifest.ts'
import type { Line } from './shelf.ts'

export const QUEUES = 'queues'

export class QueueSpans {
  readonly #byQueue = new Map<unknown, QueueSpan[]>()

  constructor(spans: readonly QueueSpan[]) {
    for (const span of spans) this.#add([...span])
  }

  get all(): QueueSpan[] {
    return [...this.#byQueue.values()].flat().sort((a, b) => a[2] - b[2])
  }

  /** Takes the next line of `queues.jsonl`. */
  note({ n, fields: { op, queue, channel } }: Line): void {
    const last = this.#byQueue.get(queue)?.at(-1)
    const exists = last !== undefined && last[3] === 0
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
    this.#byQueue.set(span[0], [...(this.#byQueue.get(span[0]) ?? []), span])
  }
}
