/**
 * Gives exported events their large values. A piece is never exported by itself, because only the line that names it
 * shows whether it was committed, has expired or was erased (H4).
 */
import { fromLarge, LargeValue } from '../../../client/large/value.ts'
import { showLarge } from '../../../protocol/display/payloads.ts'
import type { Data } from '../../../protocol/envelope.ts'
import type { Large } from '../../../protocol/large.ts'
import { asExact } from '../../../protocol/msgpack/payload-values.ts'
import { pieceIn } from '../../../protocol/piece.ts'

export class Pieces {
  /** The pieces of each upload that no line has named yet, by their positions. */
  readonly #open = new Map<unknown, Map<unknown, Buffer>>()

  readonly #claimed = new Set<unknown>()

  /** Takes the `uploads` of any line. `abandon` has no effect on them from then on. */
  claim(uploads: unknown): void {
    if (Array.isArray(uploads)) for (const began of uploads) if (this.#open.has(began)) this.#claimed.add(began)
  }

  /** Takes a line of `_pieces.jsonl`. */
  note({ n, op, began }: Data, text: string): void {
    if (op === 'abandon' && !this.#claimed.has(began)) this.#open.delete(began)
    if (op !== 'piece') return
    const piece = pieceIn(Buffer.from(text))
    this.#open.set(began, (this.#open.get(began) ?? new Map()).set(n, piece))
  }

  /** @returns undefined if a piece is missing, or the value is not valid */
  take({ began, as, pieces }: Large): unknown {
    const found = this.#open.get(began)
    this.#open.delete(began)
    this.#claimed.delete(began)
    if (!pieces.every((n) => found?.has(n))) return undefined
    try {
      return fromLarge(new LargeValue(as, Buffer.concat(pieces.map((n) => found!.get(n)!))), asExact)
    } catch {
      return undefined
    }
  }
}

/** @param pieces without them, the event gets the size and the beginning of each value */
export function replaceLarge(log: string, event: Data, pieces: Pieces | null): void {
  const isMessage = log === 'publications'
  for (const holder of isMessage ? [event] : log === 'queues' && Array.isArray(event.done) ? event.done : []) {
    if (holder?.large === undefined) continue
    if (isMessage) delete holder.message
    const value = pieces === null ? showLarge(holder.large) : pieces.take(holder.large)
    if (value === undefined) continue
    holder[isMessage ? 'payload' : 'result'] = value
    delete holder.large
  }
}
