/**
 * Adds the stack trace of a handler's error to the failure that a worker reports. The protocol has one text for both:
 * the error's message, then `STACK_MARK`, then the frames (protocol/job-error.ts).
 */
import { types } from 'node:util'
import { STACK_MARK } from '../../protocol/job-error.ts'
import { LIMITS } from '../../protocol/limits.ts'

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
