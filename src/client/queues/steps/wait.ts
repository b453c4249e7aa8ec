/** One call of `job.sleep` or `job.waitFor`, and the checks of their arguments. */
import { quote } from '../../../protocol/errors.ts'
import { LIMITS } from '../../../protocol/limits.ts'
import type { WaitKind } from '../../../protocol/steps.ts'
import { checkOptions, wholeMs } from '../options.ts'
import type { WaitForOptions } from '../types.ts'
import { Awaitable, FinalStepError } from './step.ts'

/** `index` counts the earlier calls of the attempt with the same kind and name. */
export type WaitId = { kind: WaitKind; name: string; index: number }

/** A chain of causes may be a cycle. */
const MOST_CAUSES = 8

export const keyOf = ({ kind, index, name }: WaitId): string => `${kind} ${index} ${name}`

export class Wait extends Awaitable implements WaitId {
  readonly kind: WaitKind
  index = 0
  /** Undefined for a signal without a time-out. */
  ms: number | undefined

  constructor(kind: WaitKind, name: string) {
    super(name)
    this.kind = kind
  }
}

/** @param time the second argument of the call  @returns the wait's `ms`  @throws {TypeError} */
export function checkWait(kind: WaitKind, name: unknown, time: unknown): number | undefined {
  const most = LIMITS.waits.nameLength
  const isName = typeof name === 'string' && name !== '' && [...name].length <= most && name.isWellFormed()
  const example = kind === 'sleep' ? "job.sleep('pause', 1000)" : "job.waitFor('approval')"
  if (!isName)
    throw new TypeError(`a wait needs a name of 1 to ${most} characters, as in ${example}, got ${quote(name)}`)
  if (kind === 'sleep') return wholeMs(time, `the time of the sleep ${quote(name)}`)
  checkOptions(time, ['timeoutMs'])
  const { timeoutMs } = time as WaitForOptions
  return timeoutMs == null ? undefined : wholeMs(timeoutMs, 'timeoutMs')
}

export class WaitTimeout extends FinalStepError {
  /** The wait's position in the order of its job's ends. */
  readonly end: number

  constructor(name: string, end: number) {
    super('wait_timeout', `the signal ${quote(name)} has not come in time`)
    this.end = end
  }
}

/** The `end` of the time-out that has caused this error, if one has. A retry of the dead job begins that wait anew. */
export function timeoutBehind(thrown: unknown, depth = 0): number | undefined {
  if (depth === MOST_CAUSES || thrown == null) return undefined
  try {
    if (thrown instanceof WaitTimeout) return thrown.end
    const causes: unknown[] = thrown instanceof AggregateError ? thrown.errors : [(thrown as Error).cause]
    const ends = causes.flatMap((cause) => timeoutBehind(cause, depth + 1) ?? [])
    return ends.length > 0 ? Math.min(...ends) : undefined
  } catch {
    // A getter or a proxy has thrown.
    return undefined
  }
}
