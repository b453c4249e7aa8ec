/**
 * A job's error may end in a stack. Both are stored as one text, and the servers' reads part them again. So a program
 * that compares a job's `error` with the thrown message never sees the stack.
 */

export const STACK_MARK = '\n--- stack ---\n'

export type Failure = { error: string; stack?: string }

export function splitError(text: string): Failure {
  const at = text.lastIndexOf(STACK_MARK)
  return at === -1 ? { error: text } : { error: text.slice(0, at), stack: text.slice(at + STACK_MARK.length) }
}
