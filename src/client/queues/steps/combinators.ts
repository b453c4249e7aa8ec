/**
 * `Promise.all`, `race` and `any` listen to all their promises, but pass on only some errors. The handler has not
 * received the others, so their dead steps must stay (Q78).
 */
import { createHook } from '../../closing/create-hook.ts'

/**
 * Gives an error to a combinator, and reports each error that the combinator passes on as a result. The combinator
 * reacts in one microtask, so a hook around it sees its promise settle. Without hooks, nothing is reported.
 */
export function rejectMember(reject: () => void, onPassed: (error: unknown) => void): void {
  const settled: Promise<unknown>[] = []
  let unhook: () => void
  const report = (error: unknown): void => {
    for (const one of error instanceof AggregateError ? error.errors : [error]) onPassed(one)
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
