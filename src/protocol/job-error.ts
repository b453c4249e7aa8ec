/**
 * A job's error may end in a stack. Both are stored as one text, and the servers' reads part them again. So a program
 * that compares a job's `error` with the thrown message never sees the stack.
 */

export const STACK_MARK = '\n--- stack ---\n'

export type Failure = { error: string; stack?: string }

/** What the error of a run or step keeps beside its text, for the workflow that gets it. */
export type ErrorDetails = { name?: string | undefined; code?: string | undefined; data?: unknown }

/** Only the last mark counts. So a message that has a mark of its own stays whole if another one follows it. */
export function splitError(text: string): Failure {
  const at = text.lastIndexOf(STACK_MARK)
  if (at === -1) return { error: text }
  const [error, stack] = [text.slice(0, at), text.slice(at + STACK_MARK.length)]
  return stack === '' ? { error } : { error, stack }
}
