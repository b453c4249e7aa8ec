/** The parts from which the sentences of the log are made, and the sentence for a record that has none of its own. */

import type { LogFields, LogMessage } from '../../protocol/log-messages.ts'
import { escapeControls } from '../text/controls.ts'
import { truncate } from '../text/width.ts'

export type LogRecord = Record<string, unknown>
/** The record of a message of the table. */
export type LogRecordOf<M extends LogMessage> = LogFields[M] & {
  time: number
  role: string
  clock: number
  msg: string
}
type Formatter<Record, Line> = (record: Record, columns: number, who: string | null) => Line | Line[]

/**
 * @param formatters what to say for each message. `… is loaded` stands for every message with that ending
 * @returns a function that gives null for other messages, and for a record of another version that cannot be formatted
 */
export function byMessage<Line>(formatters: { [M in LogMessage]?: Formatter<LogRecordOf<M>, Line> }) {
  const all = new Map(Object.entries(formatters)) as Map<unknown, Formatter<LogRecord, Line>>
  const endings = Object.keys(formatters).flatMap((text) => (text.startsWith('…') ? [text.slice(1)] : []))
  return (record: LogRecord, columns: number, who: string | null): Line[] | null => {
    const ending = endings.find((one) => String(record.msg).endsWith(one))
    try {
      const lines = all.get(ending === undefined ? record.msg : `…${ending}`)?.(record, columns, who) ?? null
      return lines === null || Array.isArray(lines) ? lines : [lines]
    } catch {
      return null
    }
  }
}

export const isList = (value: unknown): value is number[] => Array.isArray(value) && value.length > 0
export const are = (ranks: readonly number[]): string => (ranks.length === 1 ? 'is' : 'are')
export const seconds = (ms: number): string => `${(Math.abs(ms) / 1000).toFixed(1)} s`

export const count = (number: unknown, what: string, plural = `${what}s`): string =>
  `${Number(number).toLocaleString('en')} ${number === 1 ? what : plural}`

export const more = (messages: number): string => `${count(messages, 'more message')} in that second`

/** `a`, or `a, b and c`. */
export const listed = (items: readonly unknown[]): string =>
  items.length === 1 ? String(items[0]) : `${items.slice(0, -1).join(', ')} and ${items.at(-1)}`

/** `server 2`, or `servers 1, 2 and 4`. */
export const servers = (ranks: readonly number[]): string => `server${ranks.length === 1 ? '' : 's'} ${listed(ranks)}`

/** Combining marks take no column, so the length of a line is limited too. */
const UNITS_A_COLUMN = 8

/** The end of a line about a message. With LOG_TEXTS=0, a record has no text. */
export const saying = (text: unknown): string => (text === undefined ? '' : `: ${text}`)

/** Escapes a line with a user's text, and cuts it to a number of columns. */
export function cut(line: string, columns: number): string {
  const longest = UNITS_A_COLUMN * columns
  return truncate(escapeControls(line.length > longest ? `${line.slice(0, longest)}…` : line), columns)
}

/** Fields that every record has, or that are shown in another place. */
const UNSAID: ReadonlySet<string> = new Set(['level', 'time', 'pid', 'role', 'msg', 'clock', 'err', 'startError'])
/** Fields that continue the sentence. */
const REASONS: ReadonlySet<string> = new Set(['why', 'reason', 'wrong', 'description', 'error'])

/** Formats any record: `message: reason (field: value; field: value)`. */
export function formatPlainly({ suppressed, ...record }: LogRecord): string {
  const fields = Object.entries(record).filter(([name, value]) => !UNSAID.has(name) && value !== undefined)
  const reasons = fields.filter(([name]) => REASONS.has(name)).map(([, value]) => inWords(value))
  const thrown = (record.err as { message?: unknown } | null | undefined)?.message ?? record.err
  const details = fields
    .filter(([name]) => !REASONS.has(name))
    .map(([name, value]) => `${name.replace(/_|(?<=[a-z])(?=[A-Z])/g, ' ').toLowerCase()}: ${inWords(value)}`)
  if (suppressed !== undefined) details.push(`${suppressed} more were not logged`)
  const sentence = [record.msg ?? '', ...reasons, ...(thrown == null ? [] : [inWords(thrown)])].join(': ')
  return details.length === 0 ? sentence : `${sentence} (${details.join('; ')})`
}

/** Lists and maps get spaces, so that a line can break in them. */
function inWords(value: unknown): string {
  if (typeof value !== 'object' || value === null) return String(value)
  const parts = Array.isArray(value)
    ? value.map(inWords)
    : Object.entries(value).map(([name, inner]) => `${name} ${inWords(inner)}`)
  return parts.length === 0 ? 'none' : parts.join(', ')
}
