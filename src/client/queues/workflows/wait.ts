/** Sleeps, and waits for signals. A replay finds each again by its kind, name and index. */
import { quote } from '../../../protocol/errors.ts'
import { LIMITS } from '../../../protocol/limits.ts'
import type { WaitKind } from '../../../protocol/steps.ts'
import { checkOptions, wholeMs } from '../options.ts'
import type { WaitForOptions } from '../types.ts'

/** `index` counts the earlier calls of the attempt with the same kind and name. */
export type WaitId = { kind: WaitKind; name: string; index: number }

export const keyOf = ({ kind, index, name }: Omit<WaitId, 'kind'> & { kind: string }): string =>
  `${kind} ${index} ${name}`

/** `ms` is the duration of a sleep, or the time-out of a wait for a signal, if it has one. */
export type Wait = WaitId & { ms: number | undefined; hasEnded: boolean }

const EXAMPLES = {
  sleep: "job.sleep('pause', 1000)",
  signal: "job.waitFor('approval')",
  run: "job.run('charge', charge)",
}

/** @throws {TypeError} */
export function checkName(kind: keyof typeof EXAMPLES, name: unknown): void {
  const maxLength = LIMITS.waits.nameLength
  if (typeof name === 'string' && name !== '' && [...name].length <= maxLength && name.isWellFormed()) return
  const subject = kind === 'run' ? 'a run' : 'a wait'
  throw new TypeError(
    `${subject} needs a name of 1 to ${maxLength} characters, as in ${EXAMPLES[kind]}, got ${quote(name)}`,
  )
}

/**
 * Checks the arguments of `job.sleep` or `job.waitFor`.
 * @param time the second argument of the call
 * @returns the wait's `ms`
 * @throws {TypeError}
 */
export function checkWait(kind: 'sleep' | 'signal', name: unknown, time: unknown): number | undefined {
  checkName(kind, name)
  if (kind === 'sleep') return wholeMs(time, `the time of the sleep ${quote(name)}`)
  checkOptions(time, ['timeoutMs'])
  const { timeoutMs } = time as WaitForOptions
  return timeoutMs == null ? undefined : wholeMs(timeoutMs, 'timeoutMs')
}
