/**
 * Finds out whether a handler does work of its own. The loser of a `Promise.race` looks as awaited as the rest
 * of a `Promise.all`, but a job that was parked for a loser would never finish what follows the race.
 *
 * A *branch* is the code that the end of a step or wait resumes. It *works* while it awaits a promise that it has made,
 * and no step or wait. In doubt it works: its job then keeps its slot, and its waits still end.
 */
import type { HandlerRun } from '../../closing/run.ts'
import { canWatchPromises, watchRun } from './promise-hooks.ts'
import { type Awaitable, StepPromise } from './step.ts'

/** `awaited` has steps and waits, and `pending` the promises that the branch has made and awaits. */
type Branch = { awaited: Set<Awaitable>; pending: Set<object> }

export class Branches {
  readonly stop: () => void
  readonly #live = new Set<Branch>()
  /** The branch that has made each promise that is not settled. */
  readonly #makers = new WeakMap<object, Branch>()
  /** The branches that await each step or wait. */
  readonly #waiters = new Map<Awaitable, Set<Branch>>()
  #current = this.#open()
  /** How many ends this tick has delivered. */
  #deliveries = 0

  /** @param onChange called when a branch may have stopped working */
  constructor(run: HandlerRun, onChange: () => void) {
    this.stop = watchRun(run, {
      onMade: (promise, parent) => {
        this.#makers.set(promise, this.#current)
        const isOwnWork = this.#makers.get(parent) === this.#current && !(parent instanceof StepPromise)
        if (isOwnWork) this.#current.pending.add(parent)
      },
      onResumed: (promise) => this.#enter(this.#makers.get(promise)),
      onSettled: (promise) => {
        const branch = this.#makers.get(promise)
        this.#makers.delete(promise)
        if (branch?.pending.delete(promise) && branch.pending.size === 0) onChange()
      },
    })
  }

  get isWorking(): boolean {
    if (!canWatchPromises()) return this.#current.awaited.size === 0
    return [...this.#live].some(({ awaited, pending }) => awaited.size === 0 && pending.size > 0)
  }

  noteAwaited(one: Awaitable): void {
    this.#current.awaited.add(one)
    this.#waiters.set(one, (this.#waiters.get(one) ?? new Set<Branch>()).add(this.#current))
  }

  /** Call this just before the promise is settled. A branch goes on only if it has awaited nothing else. */
  noteDelivery(one: Awaitable): void {
    let resumed: Branch | undefined
    for (const branch of this.#waiters.get(one) ?? []) {
      branch.awaited.delete(one)
      if (branch.awaited.size > 0) this.#live.delete(branch)
      else if (this.#live.has(branch)) resumed = branch
    }
    this.#waiters.delete(one)
    this.#current = resumed ?? this.#open()
    this.#deliveries++
    setImmediate(() => this.#deliveries--)
  }

  /** A delivery that resumes a branch which still awaits something has won a race there, and takes that branch over. */
  #enter(branch: Branch | undefined): void {
    if (branch === undefined || branch === this.#current || !this.#live.has(branch)) return
    if (branch.awaited.size === 0) this.#current = branch
    else if (this.#deliveries > 0) this.#live.delete(branch)
  }

  #open(): Branch {
    const branch: Branch = { awaited: new Set(), pending: new Set() }
    this.#live.add(branch)
    return branch
  }
}
