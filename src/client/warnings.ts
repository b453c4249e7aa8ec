/**
 * Writes the warnings of workers, such as that an attempt has failed. They go to the client's option `log`, or else to
 * standard error, as one line each with control characters escaped. A failing queue could produce thousands of them a
 * second, so their rate is limited.
 */
import { escapeJson, escapeUnit } from '../protocol/escape.ts'
import { textOf } from './error-text.ts'
import type { ClientLog } from './types.ts'

export type Warn = (text: string, fields?: Record<string, unknown>) => void

const MAX_WARNINGS_PER_PERIOD = 20
const PERIOD_MS = 5000

/** @returns a function that writes up to 20 warnings in 5 s, and then one with the number of those left out */
export function createWarn(log: ClientLog | undefined): Warn {
  const write: Warn = (text, fields = {}) => (log == null ? writeLine(text, fields) : log.warn(fields, text))
  let count = 0

  const endPeriod = (): void => {
    const leftOut = count - MAX_WARNINGS_PER_PERIOD
    count = 0
    process.off('exit', endPeriod)
    if (leftOut > 0) write('further warnings were left out', { count: leftOut })
  }
  return (text, fields) => {
    if (++count === 1) setTimeout(endPeriod, PERIOD_MS).unref()
    if (count <= MAX_WARNINGS_PER_PERIOD) write(text, fields)
    else if (count === MAX_WARNINGS_PER_PERIOD + 1) process.on('exit', endPeriod)
  }
}

function writeLine(text: string, { why, ...fields }: Record<string, unknown>): void {
  const format = (value: unknown): string => (typeof value === 'string' ? value : textOf(value))
  const details = Object.entries(fields).flatMap(([name, value]) =>
    value === undefined ? [] : `${name} ${format(value)}`,
  )
  const line = ['compasso', text, details.join(', '), format(why ?? '')].filter(Boolean).join(': ')
  // `console.error` is used because, unlike a write to the stream, it does not fail if standard error is closed.
  console.error('%s', escapeJson(line.replaceAll('\n', '\\n').replace(/\p{Cc}/gu, escapeUnit)))
}
