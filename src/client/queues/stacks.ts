/**
 * Adds the stack trace of a handler's error to the failure that a worker reports. The protocol has one text for both:
 * the error's message, then `STACK_MARK`, then the frames (protocol/job-error.ts). Older clusters do not know that
 * mark, so `createFinish` removes the stack unless the cluster's feature level is high enough.
 */
import { types } from 'node:util'
import type { Data } from '../../protocol/envelope.ts'
import { STACK_MARK, splitError } from '../../protocol/job-error.ts'
import { LIMITS } from '../../protocol/limits.ts'
import { type Ask, createLevelCheck } from './level.ts'

const FRAME_LINE = /^\s+at /
const NODE_INTERNAL_FRAME = /[ (]node:internal\//

/** Appends as many whole frames as fit into the limit for errors. The text is not shortened for them. Never throws. */
export function withStack(text: string, thrown: unknown): string {
  let combined = text
  for (const frame of framesOf(thrown)) {
    const longer = `${combined}${combined === text ? STACK_MARK : '\n'}${frame.trim().toWellFormed()}`
    if (longer.length > LIMITS.errorLength) break
    combined = longer
  }
  if (combined !== text || !text.includes(STACK_MARK)) return combined
  // The text itself contains the mark. A further mark at its end keeps readers from taking a part of it for a stack.
  return text.slice(0, LIMITS.errorLength - STACK_MARK.length).toWellFormed() + STACK_MARK
}

function framesOf(thrown: unknown): string[] {
  try {
    if (!(thrown instanceof Error || types.isNativeError(thrown))) return []
    const lines = String(thrown.stack).split('\n')
    return lines
      .slice(lines.findLastIndex((line) => !FRAME_LINE.test(line)) + 1)
      .filter((line) => !NODE_INTERNAL_FRAME.test(line))
  } catch {
    // A getter or a proxy has thrown.
    return []
  }
}

type Failed = { error: string }

/**
 * @returns a function that sends a `queue.finish`, without stacks if the cluster would show them as part of the error
 */
export function createFinish(ask: Ask): (fields: Data) => Promise<Data> {
  const level = createLevelCheck(ask, 'stacks')
  return (fields) => {
    const failed = (fields.failed ?? []) as Failed[]
    if (level.isReached || !failed.some(({ error }) => error.includes(STACK_MARK))) return ask('queue.finish', fields)
    const asking = level.refresh()
    const send = (): Promise<Data> =>
      ask('queue.finish', level.isReached ? fields : { ...fields, failed: failed.map(withoutStack) })
    // The request is made synchronously if possible, because the next handler may block the event loop.
    return asking === null ? send() : asking.then(send)
  }
}

const withoutStack = (failed: Failed): Failed => ({ ...failed, error: splitError(failed.error).error })
