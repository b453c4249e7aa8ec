/** Follows the promises that a handler makes. All handlers share one hook of V8, which exists only while it is used. */
import type v8 from 'node:v8'
import { createHook } from '../../closing/create-hook.ts'
import { currentRun, type HandlerRun, outsideRuns } from '../../closing/run.ts'
import { type Maker, makerOf } from './origin.ts'

export type RunWatcher = {
  /** @param parent the promise that `then` or `await` has derived it from, or else undefined */
  onMade(promise: object, parent: object | undefined, maker: Maker): void
  /** Called before the callback that settles a derived promise, and before a promise adopts a thenable. */
  onResumed(promise: object): void
  /** Called after either. */
  onPaused(): void
  /** Called when it is settled. V8 may also call it earlier, before the promise adopts a thenable. */
  onResolved(promise: object): void
}

const watchers = new WeakMap<HandlerRun, RunWatcher>()
/** A promise may be settled in any context. It refers to the run, so that it keeps no watcher in memory. */
const makers = new WeakMap<object, HandlerRun>()
/** For each run, how many calls of `ignoreRejections` are in force. */
const ignoring = new WeakMap<HandlerRun, number>()
let users = 0
let unhook = (): void => {}
let hasHooks: boolean | undefined

const ignore = (): void => {}

/** Other runtimes than Node lack these hooks, or never call them. */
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
    const run = currentRun()
    if (run === undefined || !watchers.has(run)) return
    makers.set(promise, run)
    watchers.get(run)!.onMade(promise, parent, makerOf(CALLBACKS.init!))
  },
  before: (promise) => watchers.get(makers.get(promise)!)?.onResumed(promise),
  after: (promise) => watchers.get(makers.get(promise)!)?.onPaused(),
  settled(promise) {
    watchers.get(makers.get(promise)!)?.onResolved(promise)
    // Outside the run, or the promise that `then` makes would come here in turn.
    if (ignoring.get(currentRun()!))
      outsideRuns(() => queueMicrotask(() => void Promise.prototype.then.call(promise, ignore, ignore)))
  },
}

function addUser(): void {
  if (users++ === 0) unhook = createHook(CALLBACKS)
}

function removeUser(): void {
  if (--users === 0) unhook()
}

/** V8 names no parent for the result of `then` on a subclass of `Promise`. */
export function noteDerived(promise: object, parent: object): void {
  watchers.get(makers.get(promise)!)?.onMade(promise, parent, { origin: 'other' })
}

/** @returns the function that ends the watch */
export function watchRun(run: HandlerRun, watcher: RunWatcher): () => void {
  watchers.set(run, watcher)
  addUser()
  return () => void (watchers.delete(run) && removeUser())
}

/**
 * Call this before a step or wait is rejected. The handler may have begun it in an async function that it awaits only
 * later, and Node ends the process for a rejection that nobody awaits yet.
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
