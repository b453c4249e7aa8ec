/**
 * Keeps the rejections that the library causes in a handler from ending the process. The handler may have begun an
 * operation in an async function that it awaits only later, and Node ends a process for such an unhandled rejection.
 */
import { createHook } from '../closing/rejections.ts'
import { currentRun, type HandlerRun, outsideRuns } from '../closing/run.ts'

/** For each run, how many calls of `ignoreRejections` are in force. */
const ignoring = new Map<HandlerRun | undefined, number>()
let unhook = (): void => {}

const ignore = (): void => {}

function markHandled(promise: Promise<unknown>): void {
  // A `then` marks the promise as handled. It is added outside the run, or its own promise would arrive here too.
  if (ignoring.has(currentRun()))
    outsideRuns(() => queueMicrotask(() => void Promise.prototype.then.call(promise, ignore, ignore)))
}

/**
 * Marks the promises that this run settles before the next timer as handled. The hook slows every promise meanwhile.
 */
export function ignoreRejections(run: HandlerRun): void {
  if (ignoring.size === 0) unhook = createHook({ settled: markHandled })
  ignoring.set(run, (ignoring.get(run) ?? 0) + 1)
  setTimeout(() => {
    const left = ignoring.get(run)! - 1
    if (left > 0) ignoring.set(run, left)
    else ignoring.delete(run)
    if (ignoring.size === 0) unhook()
  }, 0).unref()
}
