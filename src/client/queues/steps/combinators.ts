/**
 * Finds out which errors `Promise.all`, `race` and `any` (the *combinators*) pass on. A workflow's handler awaits other
 * jobs, its *steps*, and a step that has failed for good rejects its promise. When the workflow is done, the cluster
 * drops the failed steps whose errors the handler has received, and keeps the others for an operator (invariant Q78 in
 * services/queues/README.md). A combinator listens to all its promises but passes on only some errors, so its listening
 * alone does not count as receiving.
 *
 * A promise that is ignored, or has only `then(onValue)` or `finally`, has not been received either. An async function
 * of the program that awaits the step has received its error, whatever becomes of that function's promise. On Bun, a
 * combinator may count for all its steps.
 */
import { createHook } from '../../closing/create-hook.ts'

/**
 * Rejects one of a combinator's promises, and reports the errors that the combinator passes on as a result. The
 * combinator reacts in the next microtask, so a V8 promise hook that is installed just around that microtask sees the
 * combinator's own promise settle. In a runtime without such hooks, nothing is reported.
 */
export function rejectMember(reject: () => void, onPassed: (error: unknown) => void): void {
  const settled: Promise<unknown>[] = []
  let unhook: () => void
  const report = (error: unknown): void => {
    for (const passed of error instanceof AggregateError ? error.errors : [error]) onPassed(passed)
  }
  queueMicrotask(() => {
    unhook = createHook({ settled: (promise) => void settled.push(promise) })
  })
  reject()
  queueMicrotask(() => {
    unhook()
    for (const promise of settled) Promise.prototype.then.call(promise, undefined, report)
  })
}
