/**
 * `job.race`, `job.all` and `job.shield`, which call their functions as a *group* of *branches*. Unlike `Promise.race`,
 * they know which operations each branch has begun, also in its async functions, and so can cancel it. The handler
 * itself is a branch too, so a workflow is cancelled in the same way.
 *
 * A branch that is to be cancelled is *doomed*. When the handler is at rest, `takeCancellation` collects its open
 * operations, and those of its own branches. The caller ends them, and then calls `conclude`, which throws into them.
 * This class has no timers and makes no requests, so a replay cancels the same operations.
 *
 * - A branch is cancelled at most once, so nothing interrupts its clean-up.
 * - A group ends only when all its branches have, and their cancelled operations too.
 */
import { AsyncLocalStorage } from 'node:async_hooks'
import { CallError } from '../../error.ts'
import { textOf } from '../../error-text.ts'
import { Cancelled, lowestBehind } from './errors.ts'
import { AwaitedPromise, type Settleable } from './promise.ts'

/** One call of an operation. `cancelledWith` is set from when it is cancelled. */
export type Cancellable = Settleable & { isSettled: boolean; cancelledWith: Error | null }

type Outcome = { value: unknown } | { error: unknown }

/** `outer` is the branch that has made it, and `first` the branch whose outcome has decided it. */
export type Group = {
  method: 'race' | 'all' | 'shield'
  outer: Branch
  branches: Branch[]
  first: Branch | null
  /** Set if the outer branch is cancelled. The group then throws this. */
  cancelledWith: Error | null
  hasEnded: boolean
  end(outcome: Outcome): void
}

/** An *abandoned* branch gets no further outcome, and begins nothing. */
export type Branch = {
  owner: Branches
  /** Null for the handler itself. */
  group: Group | null
  state: 'live' | 'doomed' | 'cancelled' | 'abandoned'
  /** The operations that it has begun, those that it has awaited, and its groups that have not ended. */
  calls: Set<Cancellable>
  awaited: Set<Cancellable>
  groups: Set<Group>
  /** Whether its cancelled operations are still ending. */
  isStopping: boolean
  /** Whether it has got `cancelled`, so that any other error comes from its clean-up. */
  hasCleanedUp: boolean
  cancelledWith?: Error
  outcome: Outcome | null
}

export type Cancellation<Call extends Cancellable = Cancellable> = { calls: Call[]; branches: Branch[] }

const enclosingBranch = new AsyncLocalStorage<Branch>()

const ignore = (): void => {}
const isOpen = ({ isSettled, cancelledWith }: Cancellable): boolean => !isSettled && cancelledWith === null

export const isAbandoned = ({ state, group }: Branch): boolean =>
  state === 'abandoned' || (group !== null && isAbandoned(group.outer))

/** Whether it is doomed, or will be with a branch around it. */
export const isDoomed = ({ state, group }: Branch): boolean =>
  state === 'doomed' || (state === 'live' && group !== null && group.method !== 'shield' && isDoomed(group.outer))

/** The error with which it, or a branch around it, was cancelled. */
export const cancellationOf = ({ cancelledWith, group }: Branch): Error | undefined =>
  cancelledWith ?? (group === null ? undefined : cancellationOf(group.outer))

/** What a branch leaves behind when its group has ended belongs to the branch around that. */
const heirOf = (branch: Branch): Branch => (branch.group?.hasEnded ? heirOf(branch.group.outer) : branch)

/** The branches of one job. */
export class Branches {
  readonly #root = this.#create(null)
  /** Each with the error that it is to get. */
  readonly #doomed = new Map<Branch, Error>()
  readonly #onChange: () => void

  /** @param onChange called when `takeCancellation` may find something */
  constructor(onChange: () => void) {
    this.#onChange = onChange
  }

  /** The branch in which the caller runs. */
  get current(): Branch {
    const branch = enclosingBranch.getStore()
    return branch?.owner === this ? branch : this.#root
  }

  get hasDoomed(): boolean {
    return this.#doomed.size > 0
  }

  /** Call this while the handler begins the operation. @returns the branch that it belongs to */
  add(call: Cancellable): Branch {
    const branch = heirOf(this.current)
    branch.calls.add(call)
    return branch
  }

  /** Call this when the caller may have begun to await the operation. */
  noteUse(call: Cancellable): void {
    this.current.awaited.add(call)
  }

  /** For a doomed branch. The promise stands for no operation, and throws when that branch is cancelled. */
  awaitCancellation(): Promise<never> {
    const call: Cancellable = { ...AwaitedPromise.create(this.#onChange), isSettled: false, cancelledWith: null }
    this.add(call)
    return call.promise as never
  }

  cancelHandler(error: Error): void {
    this.#doom(this.#root, error)
  }

  /** Calls the functions as a group. */
  async start(method: Group['method'], functions: readonly unknown[]): Promise<unknown> {
    if (!functions.every((one) => typeof one === 'function') || (functions.length === 0 && method !== 'all'))
      throw needsFunctions(method)
    const outcome = await new Promise<Outcome>((end) => {
      const outer = heirOf(this.current)
      const group: Group = { method, outer, branches: [], first: null, cancelledWith: null, hasEnded: false, end }
      outer.groups.add(group)
      group.branches = functions.map(() => this.#create(group))
      for (const [at, branch] of group.branches.entries())
        enclosingBranch
          .run(branch, async () => await functions[at]!())
          .then(
            (value) => this.#noteOutcome(branch, { value }),
            (error) => this.#noteOutcome(branch, { error }),
          )
      this.#endIfDone(group)
    })
    if ('error' in outcome) throw outcome.error
    return outcome.value
  }

  /**
   * Call this when the handler is at rest. A doomed branch that awaits no operation stays so until it does.
   * @returns null if there is nothing to cancel yet
   */
  takeCancellation(): Cancellation | null {
    const cancellation: Cancellation = { calls: [], branches: [] }
    // The map grows during the loop, which thus reaches the branches of branches.
    for (const [branch, error] of this.#doomed) {
      const calls = [...branch.calls].filter(isOpen)
      const awaited = [...branch.awaited].filter(({ isSettled, promise }) => !isSettled && promise.isAwaited)
      const getsError =
        branch.groups.size > 0 ||
        calls.some(({ promise }) => promise.isAwaited) ||
        awaited.some(({ cancelledWith }) => cancelledWith !== null)
      if (!getsError && branch.outcome === null && awaited.length === 0) continue
      // Otherwise it awaits an operation of another branch, which must not get the error.
      branch.state = getsError || branch.outcome !== null ? 'cancelled' : 'abandoned'
      branch.hasCleanedUp = getsError && branch.outcome === null
      branch.isStopping = true
      branch.cancelledWith = error
      this.#doomed.delete(branch)
      cancellation.branches.push(branch)
      for (const call of calls) cancellation.calls.push(Object.assign(call, { cancelledWith: error }))
      for (const group of branch.groups) {
        group.cancelledWith = error
        if (group.method !== 'shield') for (const inner of group.branches) this.#doom(inner, error)
      }
    }
    return cancellation.branches.length > 0 ? cancellation : null
  }

  /** Call this when all its operations have ended. The handler must then react, as to an outcome. */
  conclude({ calls, branches }: Cancellation): void {
    for (const call of calls) {
      call.isSettled = true
      // Nobody may await it.
      Promise.prototype.then.call(call.promise, ignore, ignore)
      call.reject(call.cancelledWith)
    }
    for (const branch of branches) branch.isStopping = false
    for (const { group, groups } of branches) for (const one of [...groups, group]) if (one) this.#endIfDone(one)
  }

  /** For the races that the libraries of 0.5.0 have decided. Their losers have begun nothing, so they must not now. */
  abandonDoomed(): void {
    const abandon = (branch: Branch): void => {
      branch.state = 'abandoned'
      for (const { promise } of branch.calls) promise.abandon()
      for (const group of branch.groups) group.branches.forEach(abandon)
    }
    const losers = [...this.#doomed.keys()]
    this.#doomed.clear()
    losers.forEach(abandon)
    for (const { group } of losers) this.#endIfDone(group!)
  }

  #create(group: Group | null): Branch {
    const held = { calls: new Set<Cancellable>(), awaited: new Set<Cancellable>(), groups: new Set<Group>() }
    return { owner: this, group, state: 'live', ...held, isStopping: false, hasCleanedUp: false, outcome: null }
  }

  #doom(branch: Branch, error: Error): void {
    const hasLeftNothing = branch.outcome !== null && branch.groups.size === 0 && ![...branch.calls].some(isOpen)
    if (branch.state !== 'live' || hasLeftNothing) return
    branch.state = 'doomed'
    this.#doomed.set(branch, error)
  }

  #noteOutcome(branch: Branch, outcome: Outcome): void {
    const group = branch.group!
    branch.outcome = outcome
    if (group.first === null && (group.method === 'race' || 'error' in outcome)) {
      group.first = branch
      const error = new Cancelled(`another function of job.${group.method} has ended first`)
      // A race leaves alone what its winner has begun without awaiting it.
      for (const other of group.branches) if (other !== branch || group.method === 'all') this.#doom(other, error)
    }
    this.#endIfDone(group)
    if (this.hasDoomed) this.#onChange()
  }

  #endIfDone(group: Group): void {
    const { outer, branches } = group
    const isDone = ({ state, isStopping, outcome }: Branch): boolean =>
      !isStopping && (state === 'abandoned' || (state !== 'doomed' && outcome !== null))
    if (group.hasEnded || (group.cancelledWith !== null && outer.isStopping) || !branches.every(isDone)) return
    group.hasEnded = true
    const heir = heirOf(outer)
    heir.groups.delete(group)
    for (const branch of branches.filter(({ state }) => state !== 'abandoned')) {
      for (const call of branch.calls) if (isOpen(call)) heir.calls.add(call)
      for (const inner of branch.groups) heir.groups.add(inner)
    }
    group.end(outcomeOf(group))
  }
}

/** A failed clean-up must not go unnoticed, so its error comes before all other outcomes. */
function outcomeOf({ method, branches, first, cancelledWith }: Group): Outcome {
  const hasFailedToCleanUp = ({ outcome, hasCleanedUp }: Branch): boolean =>
    (hasCleanedUp || method === 'shield') &&
    outcome !== null &&
    'error' in outcome &&
    lowestBehind(outcome.error, (error) => (error instanceof Cancelled ? 1 : undefined)) === undefined
  const failed = branches.find(hasFailedToCleanUp)
  if (failed !== undefined) {
    const { error } = failed.outcome as { error: unknown }
    if (cancelledWith === null || (error instanceof CallError && error.code === 'cancelled')) return { error }
    // The caller is cancelled only once, so it must not take this for a failure after which it may go on.
    const both = new CallError('cancelled', `job.${method} has also failed: ${textOf(error)}`, false)
    return { error: Object.assign(both, { cause: error }) }
  }
  if (cancelledWith !== null) return { error: cancelledWith }
  if (first !== null) return first.outcome!
  const values = branches.map(({ outcome }) => (outcome as { value: unknown }).value)
  return { value: method === 'all' ? values : values[0] }
}

function needsFunctions(method: Group['method']): TypeError {
  const example =
    method === 'shield' ? "() => job.run('refund', refund)" : "() => job.waitFor('go'), () => job.sleep('nap', 1)"
  return new TypeError(`job.${method} needs functions, as in job.${method}(${example})`)
}
