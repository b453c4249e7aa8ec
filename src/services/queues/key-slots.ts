/**
 * Q47: in a queue with `per_key`, a job needs one of its key's slots to be ready or leased. Q48: ready jobs are handed
 * out in the order in which they became ready. By age, an old backlog would keep all workers busy unless they had more
 * slots than its key has.
 */
import { Heap } from './heap.ts'

type Keyed = { n: number; heapIndex: number; key: number; priority: number }
type Slots<Job extends Keyed> = { used: number; waiting: Heap<Job> | null }

const byPriority = ({ priority }: Keyed): number => 0 - priority

export class KeySlots<Job extends Keyed> {
  lastReadyOrder = 0
  readonly #byKey = new Map<number, Slots<Job>>()
  readonly #most: number

  constructor(most: number) {
    this.#most = most
  }

  /** Enters a job that has a slot, or that waits for one. */
  add(job: Job, hasSlot: boolean): void {
    if (!this.#byKey.has(job.key)) this.#byKey.set(job.key, { used: 0, waiting: null })
    const slots = this.#byKey.get(job.key)!
    if (hasSlot) slots.used++
    else {
      slots.waiting ??= new Heap<Job>(byPriority)
      slots.waiting.add(job)
    }
  }

  remove(job: Job, hasSlot: boolean): void {
    const slots = this.#byKey.get(job.key)!
    if (hasSlot) slots.used--
    else slots.waiting!.remove(job)
    if (slots.used === 0 && !slots.waiting?.size) this.#byKey.delete(job.key)
  }

  hasFree(key: number): boolean {
    return (this.#byKey.get(key)?.used ?? 0) < this.#most
  }

  /** The job that gets the next slot: the oldest of those with the highest priority. */
  nextOf(key: number): Job | undefined {
    return this.#byKey.get(key)?.waiting?.first
  }
}
