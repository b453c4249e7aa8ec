/**
 * The state machine of the attempts in one lease, which is the set of jobs that a worker has got from one request. Only
 * `move` changes a state, and it refuses any transition that is not in the table. The class also counts the attempts in
 * each state, from which the worker knows how many of its *slots* are free (one slot runs one handler). The Python
 * package has the same states in `_lease/states.py`.
 */
import type { Attempt } from '../job.ts'

export type AttemptState =
  /** The worker has fetched it in advance, and it waits for a slot. */
  | 'prefetched'
  /** It has a slot, and its handler has not begun. */
  | 'pending'
  /** It has a slot, and its large payload is being fetched. */
  | 'fetching'
  /** Its handler runs. */
  | 'running'
  /** Its handler still runs, but the job no longer belongs to the lease. */
  | 'lost'
  /** It has an outcome, which the cluster has not answered. Whatever its handler still does is ignored. */
  | 'ended'
  /** The cluster has answered its outcome, or no outcome is sent. */
  | 'settled'

/** No path leads back from `running` or `ended`, so an attempt begins at most once, and gets at most one outcome. */
const TRANSITIONS: Readonly<Record<AttemptState, readonly AttemptState[]>> = {
  prefetched: ['pending', 'ended'],
  pending: ['running', 'fetching', 'ended'],
  fetching: ['pending', 'ended'],
  running: ['ended', 'lost'],
  lost: ['ended', 'settled'],
  ended: ['settled'],
  settled: [],
}

/** One state, with the number of attempts in it. None of those attempts has an index below `searchFrom`. */
type Tally = { readonly state: AttemptState; readonly next: readonly AttemptState[]; count: number; searchFrom: number }

const tallyOf = (state: AttemptState): Tally => ({ state, next: TRANSITIONS[state], count: 0, searchFrom: 0 })

export class AttemptStates {
  /** In the order in which they were leased. A settled attempt is removed, so that its payload can be freed. */
  readonly #jobs: (Attempt | undefined)[]
  /** The index in `#jobs` of each attempt that is not settled. */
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

  /** @param slots this many of the jobs begin as `pending`, and the others as `prefetched` */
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
  get unsettled(): number {
    return this.#indexes.size
  }

  /** The number of attempts that have not ended. */
  get unfinished(): number {
    return this.unsettled - this.#tallies.ended.count
  }

  /** The number of attempts that have not ended, and have a slot. */
  get usedSlots(): number {
    return this.unfinished - this.#tallies.prefetched.count
  }

  count(state: AttemptState): number {
    return this.#tallies[state].count
  }

  of(job: Attempt): AttemptState {
    const index = this.#indexes.get(job)
    return index === undefined ? 'settled' : this.#states[index]!.state
  }

  /** Returns the first attempt in a state. The search resumes at the last hit, so a whole lease takes linear time. */
  first(state: Exclude<AttemptState, 'settled'>): Attempt | undefined {
    const tally = this.#tallies[state]
    if (tally.count === 0) return undefined
    tally.searchFrom = this.#states.indexOf(tally, tally.searchFrom)
    return this.#jobs[tally.searchFrom]
  }

  /** Returns the attempts in any of these states, in their order. Unless there are none, this scans the whole lease. */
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
    tally.searchFrom = Math.min(tally.searchFrom, index)
    if (state !== 'settled') return
    this.#jobs[index] = undefined
    this.#indexes.delete(job)
  }
}
