/**
 * The state of each attempt of a lease. Only `move` changes a state, and all counts follow from it.
 * The Python package has the same states in `_lease/states.py`.
 */
import type { Attempt } from '../job.ts'

export type AttemptState =
  /** It came beyond the take's `max`, and waits for a slot. */
  | 'prefetched'
  /** It has a slot, and its handler has not begun. */
  | 'pending'
  /** It has a slot, and its large payload is being fetched. */
  | 'fetching'
  /** Its handler runs, or the steps that the handler has begun are being stored. */
  | 'running'
  /** It still runs, but its job has left the lease. */
  | 'lost'
  /** It has an outcome, which the cluster has not answered. Whatever its handler still does is ignored. */
  | 'ended'
  /** Its outcome is answered, or it gets none. */
  | 'settled'

/** Nothing leads back from `running` or `ended`, so an attempt begins at most once, and gets at most one outcome. */
const TRANSITIONS: Readonly<Record<AttemptState, readonly AttemptState[]>> = {
  prefetched: ['pending', 'ended'],
  pending: ['running', 'fetching', 'ended'],
  fetching: ['pending', 'ended'],
  running: ['ended', 'lost'],
  lost: ['ended', 'settled'],
  ended: ['settled'],
  settled: [],
}

/** How many attempts have a state, and an index before which none has it. */
type Tally = { readonly state: AttemptState; readonly next: readonly AttemptState[]; count: number; from: number }

const tallyOf = (state: AttemptState): Tally => ({ state, next: TRANSITIONS[state], count: 0, from: 0 })

export class AttemptStates {
  /** In the order of the take. A settled attempt is forgotten, so that a slow neighbour keeps no payloads in memory. */
  readonly #jobs: (Attempt | undefined)[]
  readonly #indexes = new Map<Attempt, number>()
  /** For each of `#jobs`, the tally of its state. */
  readonly #states: Tally[] = []
  readonly #tallies: Readonly<Record<AttemptState, Tally>> = {
    prefetched: tallyOf('prefetched'),
    pending: tallyOf('pending'),
    fetching: tallyOf('fetching'),
    running: tallyOf('running'),
    lost: tallyOf('lost'),
    ended: tallyOf('ended'),
    settled: tallyOf('settled'),
  }

  /** @param slots so many of the jobs begin as `pending`, and the others as `prefetched` */
  constructor(jobs: readonly Attempt[], slots: number) {
    this.#jobs = [...jobs]
    jobs.forEach((job, index) => {
      const tally = index < slots ? this.#tallies.pending : this.#tallies.prefetched
      tally.count++
      this.#states.push(tally)
      this.#indexes.set(job, index)
    })
  }

  /** The number of attempts that are not settled. */
  get held(): number {
    return this.#indexes.size
  }

  /** The number of attempts that have not ended. */
  get busy(): number {
    return this.held - this.#tallies.ended.count
  }

  /** The part of `busy` that has a slot. */
  get usedSlots(): number {
    return this.busy - this.#tallies.prefetched.count
  }

  count(state: AttemptState): number {
    return this.#tallies[state].count
  }

  of(job: Attempt): AttemptState {
    const index = this.#indexes.get(job)
    return index === undefined ? 'settled' : this.#states[index]!.state
  }

  /** The search goes on where the last one ended, so working through a lease in order takes linear time. */
  first(state: Exclude<AttemptState, 'settled'>): Attempt | undefined {
    const tally = this.#tallies[state]
    if (tally.count === 0) return undefined
    tally.from = this.#states.indexOf(tally, tally.from)
    return this.#jobs[tally.from]
  }

  /** In the order of the take. Unless there are none, this reads the whole lease. */
  all(...states: Exclude<AttemptState, 'settled'>[]): Attempt[] {
    const tallies = states.map((state) => this.#tallies[state])
    if (tallies.every(({ count }) => count === 0)) return []
    return this.#jobs.filter((_, index) => tallies.includes(this.#states[index]!)) as Attempt[]
  }

  /** @throws {Error} if the transition is not allowed, which is a bug of this library */
  move(job: Attempt, state: AttemptState): void {
    const index = this.#indexes.get(job)
    const isAllowed = index !== undefined && this.#states[index]!.next.includes(state)
    if (!isAllowed) throw new Error(`the attempt at job ${job.n} cannot go from ${this.of(job)} to ${state}`)
    const tally = this.#tallies[state]
    this.#states[index]!.count--
    this.#states[index] = tally
    tally.count++
    tally.from = Math.min(tally.from, index)
    if (state !== 'settled') return
    this.#jobs[index] = undefined
    this.#indexes.delete(job)
  }
}
