/** Delayed messages enter a queue in the order of their times, and at-least-once letters in that of their deaths. */
import type { Line } from '../cluster/log.ts'
import type { Ledger } from './ledger.ts'
import { type Copy, fail, NEVER, type Sent } from './records.ts'

/** `takenAt` is the position of its first take. */
type DelayedJob = { n: number; due: number; takenAt: number }

/** A letter in a waiting queue goes with a purge or the deletion of its source. */
export const mayBeWithdrawn = ({ parent, message }: Copy): boolean =>
  message.hasWaited === true &&
  parent !== null &&
  (parent.queue.asked.has('purge') || parent.queue.deletedAt >= parent.since)

export class LetterOrder {
  readonly #ledger: Ledger
  readonly #byMessage = new Map<Sent, DelayedJob>()
  readonly #untaken = new Map<number, DelayedJob>()

  constructor(ledger: Ledger) {
    this.#ledger = ledger
  }

  noteDelayed(message: Sent, { n, due }: Line): void {
    const job = { n, due: due as number, takenAt: NEVER }
    this.#byMessage.set(message, job)
    this.#untaken.set(n, job)
  }

  noteTake({ n, leased = [] }: Line): void {
    for (const job of leased.flatMap((one) => this.#untaken.get(one) ?? [])) {
      job.takenAt = n
      this.#untaken.delete(job.n)
    }
  }

  /** Call this when a copy has been stored. */
  check(copy: Copy): void {
    const overtaken = copy.parent === null ? this.#findDueEarlier(copy) : findDeadEarlier(copy, copy.parent)
    if (overtaken !== undefined) fail('wrong', `${copy} has overtaken ${overtaken}`)
  }

  #findDueEarlier({ message, queue }: Copy): Copy | undefined {
    const own = this.#byMessage.get(message)
    // A server without memory leaves jobs in its files, and does not know their times.
    if (own === undefined || this.#ledger.noMemoryAt >= 0) return undefined
    return [...queue.copies.values()].find((other) => {
      const job = isAwaited(other) ? this.#byMessage.get(other.message) : undefined
      return job !== undefined && job.n < own.takenAt && (job.due - own.due || job.n - own.n) < 0
    })
  }
}

const isAwaited = (copy: Copy): boolean => copy.n === 0 && copy.hasRoute && !mayBeWithdrawn(copy)

/** A queue lists the letters of a replicated source in the order of their deaths. */
function findDeadEarlier(copy: Copy, { queue: source }: Copy): Copy | undefined {
  if (!source.plan.atLeastOnce || source.plan.inMemory || copy.parent!.n === 0) return undefined
  for (const other of copy.queue.copies.values()) {
    if (other === copy) break
    if (other.parent?.queue === source && other.parent.hasDied && isAwaited(other)) return other
  }
  return undefined
}
