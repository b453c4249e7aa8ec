/** The options of a job, in the library's spelling and in the protocol's. */
import type { Data } from '../../protocol/envelope.ts'
import { quote } from '../../protocol/errors.ts'
import type { SendOptions } from './types.ts'

export const JOB_OPTIONS: readonly (keyof SendOptions)[] = ['key', 'delayMs', 'due', 'dedupe', 'priority', 'meta']

/** A misspelt option would silently change what happens to a job. @throws {TypeError} */
export function checkOptions(options: unknown, known: readonly string[]): void {
  if (typeof options !== 'object' || options === null || options instanceof Date)
    throw new TypeError(`expected an object with any of ${known.join(', ')}, got ${quote(options)}`)
  const [unknown] = Object.entries(options).find(([name, value]) => !known.includes(name) && value != null) ?? []
  if (unknown !== undefined) throw new TypeError(`there is no option ${quote(unknown)}; there are ${known.join(', ')}`)
}

export function jobFieldsOf({ key, delayMs, due, dedupe, priority, meta }: SendOptions): Data {
  const delay = typeof delayMs === 'number' ? Math.max(0, Math.ceil(delayMs)) : delayMs
  // An older server refuses a follow-up that has a field which it does not know, even if that is nil.
  const newer = Object.entries({ dedupe, priority: priority === 0 ? null : priority, meta }).filter(
    ([, value]) => value != null,
  )
  return { key, delay_ms: delay, due, ...Object.fromEntries(newer) }
}
