/**
 * Finds out whether a handler does work of its own. A job that was parked meanwhile would never finish that work.
 *
 * It notes what each promise of the handler *needs*: an async function needs what it awaits, a combinator its members,
 * and the result of `then` its source. The handler only waits if every path from its promise ends at a step or wait.
 * Any other pending promise is work, so in doubt the job keeps its slot, and its waits end there.
 */
import type { HandlerRun } from '../../closing/run.ts'
import type { Maker, Origin, Wrapper } from './origin.ts'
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
  /** For the promise of an async function: which function that is. */
  site: string | undefined
}

type Await = { made: Traced; parent: Traced; owner: Traced | undefined; site: string | undefined }

/** These promises, and all that they need. */
function reachedFrom(starts: Traced[]): Set<Traced> {
  const reached = new Set(starts)
  for (const one of reached) for (const needed of one.needs) reached.add(needed)
  return reached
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
  #await: Await | null = null
  /** The promise that was resolved with a thenable, while V8 calls the `then` of that. */
  #adopting: Traced | null = null
  /** The pending waits that were begun within a wrapper. */
  readonly #wrapped = new Map<Traced, Wrapper>()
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

  /**
   * What hides a wait that the handler awaits, if that is known. Such a wait is begun within a wrapper, and only a
   * `then` whose result nobody uses leads to it. A wait that the handler merely awaits later differs in both.
   */
  get hidingWrapper(): Wrapper | null {
    if (this.#wrapped.size === 0 || !this.isWorking) return null
    const seen = reachedFrom([this.#root])
    const bridged = reachedFrom([...this.#loose].filter(({ hasCallback }) => hasCallback))
    for (const [wait, wrapper] of this.#wrapped) if (bridged.has(wait) && !seen.has(wait)) return wrapper
    return null
  }

  stop(): void {
    this.#isStopped = true
    this.#unwatch()
    this.#loose.clear()
    this.#wrapped.clear()
  }

  noteReturned(result: unknown): void {
    this.#root = this.#traced.get(result as object) ?? this.#root
  }

  noteStep(promise: object): void {
    this.#trace(promise).isStep = true
  }

  noteWrapped(wait: object, wrapper: Wrapper): void {
    this.#wrapped.set(this.#trace(wait), wrapper)
  }

  onMade(promise: object, parent: object | undefined, { origin, site }: Maker): void {
    if (!this.#mayGoOn()) return this.stop()
    const awaitsWrapper = parent !== undefined && this.#await?.made === this.#trace(parent)
    const owner = awaitsWrapper ? this.#await!.parent : undefined
    if (awaitsWrapper) this.#await = null
    this.#linkAwait()
    const made = this.#trace(promise)
    if (parent === undefined) {
      made.site = site
      if (origin === 'function') this.#functions.push(made)
      if (origin === 'combinator') this.#combinators.push(made)
    } else if (origin === 'function') this.#await = { made, parent: this.#trace(parent), owner, site }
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
    this.#wrapped.delete(one)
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
    const { made, parent, owner, site } = this.#await
    this.#await = null
    this.#link(made, parent)
    made.hasCallback = true
    made.resumes = owner ?? this.#awaitingFunction(site)
    if (made.resumes === undefined) return
    this.#functions.length = Math.max(0, this.#functions.lastIndexOf(made.resumes))
    made.resumes.needs = []
    this.#link(made.resumes, made)
  }

  /** No hook reports that an async function has returned a promise, so only its site tells it from its caller. */
  #awaitingFunction(site: string | undefined): Traced | undefined {
    const innermost = this.#innermost(this.#functions)
    if (site === undefined) return innermost
    const mayAwait = (call: Traced): boolean =>
      (call.site ?? site) === site && !this.#hasReturned(call, this.#functions)
    return this.#functions.findLast(mayAwait) ?? innermost
  }

  #innermost(calls: Traced[]): Traced | undefined {
    while (calls.length > 0 && this.#hasReturned(calls.at(-1)!, calls)) calls.pop()
    return calls.at(-1)
  }

  /** A promise gets a listener only when its call has returned. But a function that has awaited may be resumed. */
  #hasReturned(call: Traced, calls: Traced[]): boolean {
    return call.isResolved || (call.hasListener && (calls === this.#combinators || call.needs.length === 0))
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
