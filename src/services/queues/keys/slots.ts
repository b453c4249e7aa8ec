/**
 * Counts the slots of each key in a queue with the setting `per_key`. A key has that many slots, and a job needs one of
 * them to be ready or leased; the key's other due jobs wait here for one (invariant Q47 in ../README.md).
 *
 * Such a queue hands out its ready jobs in the order in which they became ready, which `lastReadyOrder` numbers (Q48).
 * If the oldest job went first, one key with an old backlog could keep all workers busy while the other keys starve.
 *
 * A running job that is dropped or times out frees its slot before its handler has stopped. A change of `per_key` stops
 * no running job, and after its removal a key's next job waits until none of its jobs is leased (Q61).
 */
import { Heap } from '../heap.ts'

type Keyed = { n: number; heapIndex: number; key: number; priority: number }
type Slots<Job extends Keyed> = { used: number; waiting: Heap<Job> | null }

const byPriority = ({ priority }: Keyed): number => 0 - priority

export class KeySlots<Job extends Keyed> {
  lastReadyOrder = 0
  readonly #byKey = new Map<number, Slots<Job>>()
  readonly #perKey: number

  constructor(perKey: number) {
    this.#perKey = perKey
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
    return (this.#byKey.get(key)?.used ?? 0) < this.#perKey
  }

  /** The job that gets the next slot: the oldest of those with the highest priority. */
  nextOf(key: number): Job | undefined {
    return this.#byKey.get(key)?.waiting?.first
  }
}
