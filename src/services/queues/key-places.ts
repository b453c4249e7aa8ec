/**
 * Q47: in a queue with `per_key`, a job needs one of its key's places to be ready or leased. Q48: ready jobs are handed
 * out in the order in which they became ready. By age, an old backlog would keep all workers busy unless they had more
 * slots than its key has places.
 */
import { Heap } from './heap.ts'

type Keyed = { n: number; at: number; key: number }
type Places<Job extends Keyed> = { used: number; waiting: Heap<Job> | null }

const byNumber = (): number => 0

export class KeyPlaces<Job extends Keyed> {
  /** How often a job has become ready. */
  turns = 0
  readonly #byKey = new Map<number, Places<Job>>()
  readonly #most: number

  constructor(most: number) {
    this.#most = most
  }

  /** Enters a job that has a place, or that waits for one. */
  add(job: Job, hasPlace: boolean): void {
    if (!this.#byKey.has(job.key)) this.#byKey.set(job.key, { used: 0, waiting: null })
    const places = this.#byKey.get(job.key)!
    if (hasPlace) places.used++
    else {
      places.waiting ??= new Heap(byNumber)
      places.waiting.add(job)
    }
  }

  remove(job: Job, hasPlace: boolean): void {
    const places = this.#byKey.get(job.key)!
    if (hasPlace) places.used--
    else places.waiting!.remove(job)
    if (places.used === 0 && !places.waiting?.size) this.#byKey.delete(job.key)
  }

  hasFree(key: number): boolean {
    return (this.#byKey.get(key)?.used ?? 0) < this.#most
  }

  /** The oldest job that waits for a place. */
  nextOf(key: number): Job | undefined {
    return this.#byKey.get(key)?.waiting?.first
  }
}
