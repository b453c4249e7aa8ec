/**
 * Tells whether a workflow's handler only waits for its steps (other jobs), sleeps and signals, or also awaits work of
 * its own, such as an HTTP request. A job that only waits may be *parked*: its handler is abandoned, and runs again
 * from the start later. Parking it during its own work would leave that work unfinished.
 *
 * The class receives V8's promise hooks for one handler, and builds a graph of what each promise *needs*: an async
 * function needs what it awaits, a combinator such as `Promise.all` needs its members, and the result of `then` needs
 * its source. The handler only waits if every path from its own promise ends at a step, sleep or signal. Any other
 * pending promise counts as work, so in doubt the job is not parked.
 *
 * For `await Promise.all([job.sleep(…), fetch(…)])`, the graph has these paths, and the second one ends at work:
 * - handler → its `await` → `Promise.all` → a `then` → the sleep
 * - handler → its `await` → `Promise.all` → a `then` → the fetch
 *
 * `onMade` adds the nodes and edges, `onResolved` removes the edges of a promise, and the getters search the graph. The
 * hooks do not say which async function or combinator is running, so the class keeps its own stacks of those calls. It
 * empties the stacks at the start (`onResumed`) and the end (`onPaused`) of each promise callback.
 */
import type { HandlerRun } from '../../closing/run.ts'
import type { Maker, Origin, Wrapper } from './origin.ts'
import { type RunWatcher, watchRun } from './promise-hooks.ts'

/** One promise of the handler, as a node of the graph. */
class PromiseNode {
  needs: PromiseNode[] = []
  /** Whether it is the promise of a step, a sleep or a wait for a signal. */
  isStep = false
  isResolved = false
  /** Whether another promise has ever needed this promise. */
  hasListener = false
  /** Whether the callback of its `then` or `await` has yet to run. */
  hasCallback = false
  /** If V8 has created this promise for an `await`: the promise of the async function that it resumes. */
  resumes: PromiseNode | undefined
  /** If this is the promise of an async function: the place of that function in the source. */
  site: string | undefined
}

/**
 * An `await`, for which V8 has created the promise `made` from the awaited promise `parent`. `owner` is the promise of
 * the awaiting function, if that is known, and `site` is that function's place in the source.
 */
type Await = { made: PromiseNode; parent: PromiseNode; owner: PromiseNode | undefined; site: string | undefined }

/** Returns these promises, and all that they need directly or indirectly. */
function reachedFrom(starts: PromiseNode[]): Set<PromiseNode> {
  const reached = new Set(starts)
  for (const node of reached) for (const needed of node.needs) reached.add(needed)
  return reached
}

export class Activity implements RunWatcher {
  /** Called when a promise settles after a getter has found work, because that work may then have ended. */
  onWorked = (): void => {}
  readonly #unwatch: () => void
  readonly #mayContinue: () => boolean
  readonly #nodes = new WeakMap<object, PromiseNode>()
  /** The pending promises that need something, but that nothing awaits. They are work that runs in the background. */
  readonly #unawaited = new Set<PromiseNode>()
  /** The async functions and the combinators that may be on the call stack, with the innermost last. */
  #functions: PromiseNode[] = []
  #combinators: PromiseNode[] = []
  /**
   * The newest `await`. It enters the graph only at the next hook, because it may be incomplete: if its operand is no
   * plain promise, V8 first creates a helper promise, with the async function's promise as its parent, and then awaits
   * that helper.
   */
  #newestAwait: Await | null = null
  /** The promise that was resolved with a thenable, while V8 calls that thenable's `then`. */
  #adopting: PromiseNode | null = null
  /**
   * The pending *waits* (sleeps and signals) that were begun inside a `Wrapper`: a `new Promise`, or an async function
   * that a compiler has rewritten. A wrapper settles its own promise by a callback, which leaves no edge in the graph.
   */
  readonly #wrapped = new Map<PromiseNode, Wrapper>()
  /** The promise that the handler has returned. */
  #root = new PromiseNode()
  #hasFoundWork = false
  #isStopped = false

  /**
   * Create this before the handler starts.
   * @param mayContinue called for each new promise; if it returns false, the watching stops
   */
  constructor(run: HandlerRun, mayContinue: () => boolean) {
    this.#mayContinue = mayContinue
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

  /** Whether the handler has begun work that it does not await, or not yet. */
  get hasUnawaitedWork(): boolean {
    this.#linkAwait()
    return this.#leadsToWork(this.#unawaited)
  }

  /**
   * The wrapper that makes a waiting handler look as if it worked, or null if none is known. The sign is a wait that
   * was begun inside a wrapper, that the handler's promise does not reach, and that has a `then` whose result nobody
   * uses. A wait that the handler merely awaits later lacks this sign.
   */
  get hidingWrapper(): Wrapper | null {
    if (this.#wrapped.size === 0 || !this.isWorking) return null
    const seen = reachedFrom([this.#root])
    const bridged = reachedFrom([...this.#unawaited].filter(({ hasCallback }) => hasCallback))
    for (const [wait, wrapper] of this.#wrapped) if (bridged.has(wait) && !seen.has(wait)) return wrapper
    return null
  }

  stop(): void {
    this.#isStopped = true
    this.#unwatch()
    this.#unawaited.clear()
    this.#wrapped.clear()
  }

  noteReturned(result: unknown): void {
    this.#root = this.#nodes.get(result as object) ?? this.#root
  }

  noteStep(promise: object): void {
    this.#nodeOf(promise).isStep = true
  }

  noteWrapped(wait: object, wrapper: Wrapper): void {
    this.#wrapped.set(this.#nodeOf(wait), wrapper)
  }

  onMade(promise: object, parent: object | undefined, { origin, site }: Maker): void {
    if (!this.#mayContinue()) return this.stop()
    // This is the second half of an `await` with a helper promise. The first half has revealed the awaiting function.
    const awaitsWrapper = parent !== undefined && this.#newestAwait?.made === this.#nodeOf(parent)
    const owner = awaitsWrapper ? this.#newestAwait!.parent : undefined
    if (awaitsWrapper) this.#newestAwait = null
    this.#linkAwait()
    const made = this.#nodeOf(promise)
    // A promise without a parent may begin a call. With a parent, it comes from an `await` or else from a `then`.
    if (parent === undefined) {
      made.site = site
      if (origin === 'function') this.#functions.push(made)
      if (origin === 'combinator') this.#combinators.push(made)
    } else if (origin === 'function') this.#newestAwait = { made, parent: this.#nodeOf(parent), owner, site }
    else this.#linkThen(made, this.#nodeOf(parent), origin)
  }

  onResumed(promise: object): void {
    this.onPaused()
    const node = this.#nodeOf(promise)
    if (node.resumes !== undefined) this.#functions.push(node.resumes)
    // No callback is due, so V8 is about to call the `then` of a thenable. The promise will need only that `then`.
    if (!node.hasCallback) {
      this.#adopting = node
      node.needs = []
    }
    node.hasCallback = false
    node.isResolved = false
  }

  onPaused(): void {
    this.#linkAwait()
    this.#functions = []
    this.#combinators = []
    this.#adopting = null
  }

  onResolved(promise: object): void {
    const node = this.#nodeOf(promise)
    // If V8 resolves the helper promise of an `await`, the second half of that `await` is still to come.
    const isWrapper = this.#newestAwait?.made === node
    if (!isWrapper) this.#linkAwait()
    node.isResolved = true
    node.needs = []
    this.#unawaited.delete(node)
    this.#wrapped.delete(node)
    if (!this.#hasFoundWork) return
    this.#hasFoundWork = false
    this.onWorked()
  }

  #linkThen(made: PromiseNode, parent: PromiseNode, origin: Origin): void {
    this.#link(made, parent)
    made.hasCallback = true
    // A combinator needs its members, and an adopting promise needs its thenable. A `then` inside Node that neither
    // needs may stay pending for ever, so it does not count as background work.
    const owner = origin === 'member' ? this.#innermost(this.#combinators) : this.#adopting
    if (owner != null) this.#link(owner, made)
    else if (origin === 'node') this.#unawaited.delete(made)
  }

  #linkAwait(): void {
    if (this.#newestAwait === null) return
    const { made, parent, owner, site } = this.#newestAwait
    this.#newestAwait = null
    this.#link(made, parent)
    made.hasCallback = true
    made.resumes = owner ?? this.#awaitingFunction(site)
    if (made.resumes === undefined) return
    // The `await` suspends its function, so that function and all that it has called leave the stack.
    this.#functions.length = Math.max(0, this.#functions.lastIndexOf(made.resumes))
    made.resumes.needs = []
    this.#link(made.resumes, made)
  }

  /**
   * Finds the async function that awaits. No hook reports that such a function has returned its promise, so only the
   * place in the source distinguishes it from its caller.
   */
  #awaitingFunction(site: string | undefined): PromiseNode | undefined {
    const innermost = this.#innermost(this.#functions)
    if (site === undefined) return innermost
    const mayAwait = (call: PromiseNode): boolean =>
      (call.site ?? site) === site && !this.#hasReturned(call, this.#functions)
    return this.#functions.findLast(mayAwait) ?? innermost
  }

  #innermost(calls: PromiseNode[]): PromiseNode | undefined {
    while (calls.length > 0 && this.#hasReturned(calls.at(-1)!, calls)) calls.pop()
    return calls.at(-1)
  }

  /**
   * Whether a call has left the stack. A promise gets a listener only after its call has returned. But an async
   * function that has awaited something may have been resumed since, and then is on the stack again.
   */
  #hasReturned(call: PromiseNode, calls: PromiseNode[]): boolean {
    return call.isResolved || (call.hasListener && (calls === this.#combinators || call.needs.length === 0))
  }

  #link(node: PromiseNode, needed: PromiseNode): void {
    node.needs.push(needed)
    needed.hasListener = true
    this.#unawaited.delete(needed)
    if (!node.hasListener) this.#unawaited.add(node)
  }

  /** Whether any path from these promises ends at a pending promise that is no step or wait. */
  #leadsToWork(starts: Iterable<PromiseNode>): boolean {
    const reached = new Set(starts)
    for (const node of reached) {
      if (node.isStep) continue
      const pending = node.needs.filter(({ isResolved }) => !isResolved)
      // The promise waits for no other promise, so something else must settle it, such as a socket or a timer.
      if (pending.length === 0) {
        this.#hasFoundWork = true
        return true
      }
      for (const needed of pending) reached.add(needed)
    }
    return false
  }

  #nodeOf(promise: object): PromiseNode {
    if (!this.#nodes.has(promise)) this.#nodes.set(promise, new PromiseNode())
    return this.#nodes.get(promise)!
  }
}
