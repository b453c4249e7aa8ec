/** Calls the function of a run once, with its signal and its time limit. */
import { CallError } from '../../error.ts'
import { startTimeLimit } from '../time-limit.ts'
import type { RunContext } from './types.ts'

export type Callee = (run: RunContext) => unknown
export type Called = { value: unknown } | { error: unknown }

/** Aborting `controller` signals the function. A `timeoutMs` of 0 is no limit. */
type Limits = { controller: AbortController; jobSignal(): AbortSignal; timeoutMs: number | undefined }

/** After its time limit, a function has so long to end. Then the workflow goes on beside it, because it may never. */
const GRACE_MS = 1000

/** A function that was signalled may have returned early. Its value then counts only if it has not read `signal`. */
export function callFunction(
  fn: Callee,
  { id, attempt }: Omit<RunContext, 'signal'>,
  { controller, jobSignal, timeoutMs }: Limits,
): Promise<Called> {
  let signal: AbortSignal | undefined
  const context: RunContext = {
    id,
    attempt,
    get signal() {
      signal ??= AbortSignal.any([jobSignal(), controller.signal])
      return signal
    },
  }
  return new Promise((resolve) => {
    let clearTimer = (): void => {}
    const end = (called: Called): void => {
      clearTimer()
      const isSpoilt = (signal !== undefined || 'error' in called) && controller.signal.aborted
      resolve(isSpoilt ? { error: controller.signal.reason } : called)
    }
    if (timeoutMs)
      clearTimer = startTimeLimit(timeoutMs, () => {
        const error = new CallError('timeout', `the function has not ended within ${timeoutMs} ms`, false)
        clearTimer = startTimeLimit(GRACE_MS, () => end({ error }))
        controller.abort(error)
      })
    new Promise((settle) => settle(fn(context))).then(
      (value) => end({ value }),
      (error) => end({ error }),
    )
  })
}
