/** Sends the stack of a handler's error after its text (protocol/job-error.ts), if the cluster keeps the two apart. */
import { types } from 'node:util'
import type { Data } from '../../protocol/envelope.ts'
import { STACK_MARK, splitError } from '../../protocol/job-error.ts'
import { LIMITS } from '../../protocol/limits.ts'
import { type Ask, createLevelCheck } from './level.ts'

const FRAME = /^\s+at /
const OF_NODE = /[ (]node:internal\//

/** Adds as many whole frames as fit beside the text, which is not shortened for them. Never throws. */
export function withStack(text: string, thrown: unknown): string {
  let whole = text
  for (const frame of framesOf(thrown)) {
    const longer = `${whole}${whole === text ? STACK_MARK : '\n'}${frame.trim().toWellFormed()}`
    if (longer.length > LIMITS.errorLength) break
    whole = longer
  }
  if (whole !== text || !text.includes(STACK_MARK)) return whole
  // Without a further mark, reads would take the rest of the text for a stack.
  return text.slice(0, LIMITS.errorLength - STACK_MARK.length).toWellFormed() + STACK_MARK
}

function framesOf(thrown: unknown): string[] {
  try {
    if (!(thrown instanceof Error || types.isNativeError(thrown))) return []
    const lines = String(thrown.stack).split('\n')
    return lines.slice(lines.findLastIndex((line) => !FRAME.test(line)) + 1).filter((line) => !OF_NODE.test(line))
  } catch {
    // A getter or a proxy has thrown.
    return []
  }
}

type Failed = { error: string }

/** @returns a function that makes a `queue.finish`. Earlier servers would show a stack as part of the error. */
export function createFinish(ask: Ask): (fields: Data) => Promise<Data> {
  const level = createLevelCheck(ask, 'stacks')
  return (fields) => {
    const failed = (fields.failed ?? []) as Failed[]
    if (level.isReached || !failed.some(({ error }) => error.includes(STACK_MARK))) return ask('queue.finish', fields)
    const asking = level.refresh()
    const send = (): Promise<Data> =>
      ask('queue.finish', level.isReached ? fields : { ...fields, failed: failed.map(withoutStack) })
    // A lease flushes its outcomes just before a handler that blocks, so the request is made at once if possible.
    return asking === null ? send() : asking.then(send)
  }
}

const withoutStack = (failed: Failed): Failed => ({ ...failed, error: splitError(failed.error).error })
