/**
 * Shares one set of V8 promise hooks among all running handlers, and installs it only while it is needed, because it
 * slows every promise. Each promise is attributed to the *run* (one execution of a handler) in whose async context it
 * was created. The hooks have two uses. `watchRun` passes a run's promise events to a watcher, which finds out whether
 * the handler only waits. `ignoreRejections` keeps a run's unhandled rejections from ending the process for a while.
 */
import type v8 from 'node:v8'
import { createHook } from '../../closing/create-hook.ts'
import { currentRun, type HandlerRun, outsideRuns } from '../../closing/run.ts'
import { type Maker, makerOf } from './origin.ts'

export type RunWatcher = {
  /** @param parent the promise from which `then` or `await` has derived the new one, if any */
  onMade(promise: object, parent: object | undefined, maker: Maker): void
  /** Called before the callback that settles a derived promise, and before a promise adopts a thenable. */
  onResumed(promise: object): void
  /** Called after each of the callbacks that `onResumed` announces. */
  onPaused(): void
  /** Called when the promise is settled. V8 may also call it earlier, before the promise adopts a thenable. */
  onResolved(promise: object): void
}

const watchers = new WeakMap<HandlerRun, RunWatcher>()
/** The run that has created each promise, since it may be settled in any context. It keeps no watcher in memory. */
const runsByPromise = new WeakMap<object, HandlerRun>()
/** For each run, how many calls of `ignoreRejections` are in force. */
const ignoring = new WeakMap<HandlerRun, number>()
/** How many watches and calls of `ignoreRejections` need the hooks at present. */
let hookUsers = 0
let unhook = (): void => {}
let hasHooks: boolean | undefined

const ignore = (): void => {}

/** Whether promise hooks work here. Runtimes other than Node lack them, or never call them. */
export function canWatchPromises(): boolean {
  if (hasHooks !== undefined) return hasHooks
  hasHooks = false
  const stop = createHook({ init: () => (hasHooks = true) })
  void Promise.resolve()
  stop()
  return hasHooks
}

const CALLBACKS: v8.HookCallbacks = {
  init(promise, parent) {
    // A new promise belongs to the run that creates it. The other hooks find that run in `runsByPromise`.
    const run = currentRun()
    if (run === undefined || !watchers.has(run)) return
    runsByPromise.set(promise, run)
    watchers.get(run)!.onMade(promise, parent, makerOf(CALLBACKS.init!))
  },
  before: (promise) => watchers.get(runsByPromise.get(promise)!)?.onResumed(promise),
  after: (promise) => watchers.get(runsByPromise.get(promise)!)?.onPaused(),
  settled(promise) {
    watchers.get(runsByPromise.get(promise)!)?.onResolved(promise)
    // A `then` marks the promise as handled. It is added outside the run, or its own promise would arrive here too.
    if (ignoring.get(currentRun()!))
      outsideRuns(() => queueMicrotask(() => void Promise.prototype.then.call(promise, ignore, ignore)))
  },
}

function addUser(): void {
  if (hookUsers++ === 0) unhook = createHook(CALLBACKS)
}

function removeUser(): void {
  if (--hookUsers === 0) unhook()
}

/** Reports the result of `then` on a subclass of `Promise`, for which V8's hook names no parent. */
export function noteDerived(promise: object, parent: object): void {
  watchers.get(runsByPromise.get(promise)!)?.onMade(promise, parent, { origin: 'other' })
}

/** @returns the function that ends the watch */
export function watchRun(run: HandlerRun, watcher: RunWatcher): () => void {
  watchers.set(run, watcher)
  addUser()
  return () => void (watchers.delete(run) && removeUser())
}

/**
 * Marks the promises that this run settles as handled. Call this before a step or wait of a workflow is rejected. The
 * handler may have begun it in an async function that it awaits only later, and Node would end the process for that
 * unhandled rejection.
 * @param ms after this time, the run's rejections count again
 */
export function ignoreRejections(run: HandlerRun, ms: number): void {
  ignoring.set(run, (ignoring.get(run) ?? 0) + 1)
  addUser()
  setTimeout(() => {
    ignoring.set(run, ignoring.get(run)! - 1)
    removeUser()
  }, ms).unref()
}
