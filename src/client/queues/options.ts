/**
 * Checks the options that programs pass to the methods of queues and jobs, and throws a `TypeError` that names the
 * mistake. It also translates a new job's options, such as `delayMs`, into the protocol's fields, such as `delay_ms`.
 */
import { types } from 'node:util'
import type { Data } from '../../protocol/envelope.ts'
import { quote } from '../../protocol/errors.ts'
import { SENDER_EXTENSIONS } from '../../protocol/job-fields.ts'
import { LIMITS } from '../../protocol/limits.ts'
import type { PostponeOptions, SendOptions, StepOptions } from './types.ts'
import type { RunOptions } from './workflows/types.ts'

export const JOB_OPTIONS: readonly string[] = [
  'key',
  'delayMs',
  'due',
  'dedupe',
  'dedupeUntil',
  'priority',
  'meta',
  ...SENDER_EXTENSIONS.map(({ field }) => field),
]

/** A step's `dedupe` is made by the library, and that of a workflow is its id. */
export const STEP_OPTIONS = [...JOB_OPTIONS.filter((option) => !option.startsWith('dedupe')), 'deadlineMs']

/** The highest value of each option of a run, as for the queue's setting. */
const RUN_OPTIONS = { attempts: 1_000_000, backoffMs: 3_600_000, timeoutMs: LIMITS.delayMs }

/**
 * Refuses unknown options, because a misspelt one would silently change what happens to a job.
 * @throws {TypeError}
 */
export function checkOptions(options: unknown, known: readonly string[]): void {
  if (typeof options !== 'object' || options === null || types.isDate(options))
    throw new TypeError(`expected an object with any of ${known.join(', ')}, got ${quote(options)}`)
  const unknown = Object.keys(options).find((name) => !known.includes(name) && (options as Data)[name] != null)
  if (unknown !== undefined) throw new TypeError(`there is no option ${quote(unknown)}; there are ${known.join(', ')}`)
}

/**
 * Rounds a duration up to whole milliseconds. A negative one counts as 0.
 * @param label names the value in the error
 * @throws {TypeError} if it is no number, or too long
 */
export function wholeMs(ms: unknown, label: string): number {
  if (typeof ms === 'number' && ms <= LIMITS.delayMs) return Math.max(0, Math.ceil(ms))
  const given = typeof ms === 'number' ? ms : quote(ms)
  throw new TypeError(`${label} must be a number of milliseconds up to ${LIMITS.delayMs}, got ${given}`)
}

/** They are checked before the function is called, because the servers see them only after its effect. */
export function checkRunOptions(options: RunOptions): RunOptions {
  checkOptions(options, Object.keys(RUN_OPTIONS))
  for (const [name, max] of Object.entries(RUN_OPTIONS)) {
    const value = options[name as keyof RunOptions] ?? 0
    if (!Number.isInteger(value) || value < 0 || value > max)
      throw new TypeError(`${name} must be a whole number from 0 to ${max}, got ${quote(value)}`)
  }
  return { ...options }
}

/** @throws {TypeError} if the arguments of `job.postpone` are invalid */
export function postponementOf(ms: number, options: PostponeOptions): { delayMs: number; wholeKey: boolean } {
  checkOptions(options, ['wholeKey'])
  const wholeKey = options.wholeKey ?? false
  if (typeof wholeKey !== 'boolean') throw new TypeError(`wholeKey must be true or false, got ${quote(wholeKey)}`)
  return { delayMs: wholeMs(ms, 'the time of a postponement'), wholeKey }
}

export function jobFieldsOf(options: SendOptions & StepOptions): Data {
  const { key, delayMs, due, dedupe, dedupeUntil, priority, meta, deadlineMs } = options
  const delay = typeof delayMs === 'number' ? Math.max(0, Math.ceil(delayMs)) : delayMs
  const fields: Data = { key, delay_ms: delay, due }
  if (dedupe != null) fields.dedupe = dedupe
  if (dedupeUntil != null) fields.dedupe_until = dedupeUntil
  if (priority != null && priority !== 0) fields.priority = priority
  if (meta != null) fields.meta = meta
  if (deadlineMs != null) fields.deadline_ms = wholeMs(deadlineMs, 'deadlineMs')
  for (const { field, name } of SENDER_EXTENSIONS) if ((options as Data)[field]) fields[name] = (options as Data)[field]
  return fields
}

/** Reports the common mistake of passing a job instead of its number, which would otherwise give a confusing error. */
export function checkIsNotJob(given: unknown): void {
  if (typeof given === 'object' && given !== null && 'n' in given)
    throw new TypeError("give the job's number, job.n, and not the job itself")
}
