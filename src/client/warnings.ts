/** What a worker says when something fails. Without a `log` it goes to standard error. */
import { escapeJson, escapeUnit } from '../protocol/escape.ts'
import { textOf } from './error-text.ts'
import type { ClientLog } from './types.ts'

export type Warn = (text: string, fields?: Record<string, unknown>) => void

const MOST_LINES = 20
const PERIOD_MS = 5000

/** @returns a function that writes up to 20 warnings in 5 s, and then one with the number of those left out */
export function createWarn(log: ClientLog | undefined): Warn {
  const write: Warn = (text, fields = {}) => (log == null ? writeLine(text, fields) : log.warn(fields, text))
  let count = 0

  const endPeriod = (): void => {
    const leftOut = count - MOST_LINES
    count = 0
    process.off('exit', endPeriod)
    if (leftOut > 0) write('further warnings were left out', { count: leftOut })
  }
  return (text, fields) => {
    if (++count === 1) setTimeout(endPeriod, PERIOD_MS).unref()
    if (count <= MOST_LINES) write(text, fields)
    else if (count === MOST_LINES + 1) process.on('exit', endPeriod)
  }
}

function writeLine(text: string, { why, ...fields }: Record<string, unknown>): void {
  const shown = (value: unknown): string => (typeof value === 'string' ? value : textOf(value))
  const details = Object.entries(fields).flatMap(([name, value]) =>
    value === undefined ? [] : `${name} ${shown(value)}`,
  )
  const line = ['compasso', text, details.join(', '), shown(why ?? '')].filter(Boolean).join(': ')
  // Unlike a write to the stream, the console survives a standard error that is closed.
  console.error('%s', escapeJson(line.replaceAll('\n', '\\n').replace(/\p{Cc}/gu, escapeUnit)))
}
