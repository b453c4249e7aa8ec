/**
 * Finds out whether a handler does work of its own. A job that was parked meanwhile would never finish that work.
 *
 * It notes what each promise of the handler *needs*: an async function needs what it awaits, a combinator its members,
 * and the result of `then` its source. The handler only waits if every path from its promise ends at a step or wait.
 * Any other pending promise is work, so in doubt the job keeps its slot, and its waits end there.
 */
import type { HandlerRun } from '../../closing/run.ts'
import type { Origin } from './origin.ts'
import { type RunWatcher, watchRun } from './promise-hooks.ts'

class Traced {
  needs: Traced[] = []
  isStep = false
  isResolved = false
  hasListener = false
  /** Whether the callback of its `then` or `await` has yet to run. */
  hasCallback = false
  /** For the promise that V8 makes for an `await`: that of the async function. */
  resumes: Traced | undefined
}

export class Activity implements RunWatcher {
  /** Called when work that a question has found may have ended. */
  onWorked = (): void => {}
  readonly #unwatch: () => void
  readonly #mayGoOn: () => boolean
  readonly #traced = new WeakMap<object, Traced>()
  /** The pending promises that need something, and to which nothing listens. */
  readonly #loose = new Set<Traced>()
  /** The async functions and the combinators that may be on the stack, the innermost last. */
  #functions: Traced[] = []
  #combinators: Traced[] = []
  /**
   * The newest `await`, which is linked at the next event. If its operand is no plain promise, V8 makes a wrapper,
   * whose parent is the promise of the async function, and then awaits that wrapper.
   */
  #await: { made: Traced; parent: Traced; owner: Traced | undefined } | null = null
  /** The promise that was resolved with a thenable, while V8 calls the `then` of that. */
  #adopting: Traced | null = null
  #root = new Traced()
  #hasFoundWork = false
  #isStopped = false

  /** Make it before the handler starts. @param mayGoOn is asked at each promise */
  constructor(run: HandlerRun, mayGoOn: () => boolean) {
    this.#mayGoOn = mayGoOn
    this.#unwatch = watchRun(run, this)
  }

  get isStopped(): boolean {
    return this.#isStopped
  }

  /** Whether the handler awaits work of its own. */
  get isWorking(): boolean {
    this.#linkAwait()
    return this.#leadsToWork([this.#root])
  }

  /** Whether it has begun work that it does not await, or not yet. */
  get hasLooseWork(): boolean {
    this.#linkAwait()
    return this.#leadsToWork(this.#loose)
  }

  stop(): void {
    this.#isStopped = true
    this.#unwatch()
    this.#loose.clear()
  }

  noteReturned(result: unknown): void {
    this.#root = this.#traced.get(result as object) ?? this.#root
  }

  noteStep(promise: object): void {
    this.#trace(promise).isStep = true
  }

  onMade(promise: object, parent: object | undefined, origin: Origin): void {
    if (!this.#mayGoOn()) return this.stop()
    const awaitsWrapper = parent !== undefined && this.#await?.made === this.#trace(parent)
    const owner = awaitsWrapper ? this.#await!.parent : undefined
    if (awaitsWrapper) this.#await = null
    this.#linkAwait()
    const made = this.#trace(promise)
    if (parent === undefined) {
      if (origin === 'function') this.#functions.push(made)
      if (origin === 'combinator') this.#combinators.push(made)
    } else if (origin === 'function') this.#await = { made, parent: this.#trace(parent), owner }
    else this.#linkThen(made, this.#trace(parent), origin)
  }

  onResumed(promise: object): void {
    this.onPaused()
    const one = this.#trace(promise)
    if (one.resumes !== undefined) this.#functions.push(one.resumes)
    if (!one.hasCallback) {
      this.#adopting = one
      one.needs = []
    }
    one.hasCallback = false
    one.isResolved = false
  }

  onPaused(): void {
    this.#linkAwait()
    this.#functions = []
    this.#combinators = []
    this.#adopting = null
  }

  onResolved(promise: object): void {
    const one = this.#trace(promise)
    const isWrapper = this.#await?.made === one
    if (!isWrapper) this.#linkAwait()
    one.isResolved = true
    one.needs = []
    this.#loose.delete(one)
    if (!this.#hasFoundWork) return
    this.#hasFoundWork = false
    this.onWorked()
  }

  #linkThen(made: Traced, parent: Traced, origin: Origin): void {
    this.#link(made, parent)
    made.hasCallback = true
    const owner = origin === 'member' ? this.#innermost(this.#combinators) : this.#adopting
    if (owner != null) this.#link(owner, made)
    else if (origin === 'node') this.#loose.delete(made)
  }

  #linkAwait(): void {
    if (this.#await === null) return
    const { made, parent, owner } = this.#await
    this.#await = null
    this.#link(made, parent)
    made.hasCallback = true
    made.resumes = owner ?? this.#innermost(this.#functions)
    if (made.resumes === undefined) return
    this.#functions.length = Math.max(0, this.#functions.lastIndexOf(made.resumes))
    made.resumes.needs = []
    this.#link(made.resumes, made)
  }

  /** A promise gets a listener only when its call has returned. But a function that has awaited may be resumed. */
  #innermost(calls: Traced[]): Traced | undefined {
    const hasReturned = (call: Traced): boolean =>
      call.isResolved || (call.hasListener && (calls === this.#combinators || call.needs.length === 0))
    while (calls.length > 0 && hasReturned(calls.at(-1)!)) calls.pop()
    return calls.at(-1)
  }

  #link(one: Traced, needed: Traced): void {
    one.needs.push(needed)
    needed.hasListener = true
    this.#loose.delete(needed)
    if (!one.hasListener) this.#loose.add(one)
  }

  #leadsToWork(starts: Iterable<Traced>): boolean {
    const reached = new Set(starts)
    for (const one of reached) {
      if (one.isStep) continue
      const pending = one.needs.filter(({ isResolved }) => !isResolved)
      if (pending.length === 0) {
        this.#hasFoundWork = true
        return true
      }
      for (const needed of pending) reached.add(needed)
    }
    return false
  }

  #trace(promise: object): Traced {
    if (!this.#traced.has(promise)) this.#traced.set(promise, new Traced())
    return this.#traced.get(promise)!
  }
}
