/** The lists of `rabbitmqctl`, in RabbitMQ's formats. */
import { escapeControls } from '../../platform/text/controls.ts'
import { quotedCell } from '../../platform/text/csv.ts'
import { isMap } from '../../protocol/envelope.ts'
import { escapeJson } from '../../protocol/escape.ts'
import type { Flags } from './call.ts'

type Formatter = (columns: string[], rows: unknown[][], hasHead: boolean) => string[]

const FORMATTERS: Readonly<Record<string, Formatter>> = {
  table: (columns, rows, hasHead) => cellsOf(columns, rows, hasHead).map((row) => row.join('\t')),
  csv: (columns, rows) => cellsOf(columns, rows, true).map((row) => row.map(quotedCell).join()),
  json: (columns, rows) => ['[', ...rows.map((row, at) => `${at === 0 ? '' : ','}${asJson(columns, row)}`), ']'],
  pretty_table: (columns, rows) => inBox(cellsOf(columns, rows, true)),
}

export const TABLE_FORMATTERS: readonly string[] = Object.keys(FORMATTERS)

export const showTable = (columns: string[], rows: unknown[][], flags: Flags): string[] =>
  FORMATTERS[flags.formatter ?? 'table']!(columns, rows, !flags.silent && !flags['no-table-headers'])

/** Operands name the columns, also with commas between them. */
export function columnsOf(operands: readonly string[], byDefault: string[]): string[] {
  const named = operands.flatMap((operand) => operand.split(',')).filter(Boolean)
  return named.length > 0 ? [...new Set(named)] : byDefault
}

/** As in RabbitMQ, an empty list has no head. */
const cellsOf = (columns: string[], rows: unknown[][], hasHead: boolean): string[][] =>
  (hasHead && rows.length > 0 ? [columns, ...rows] : rows).map((row) => row.map(asText))

function asText(value: unknown): string {
  if (Array.isArray(value)) return escapeControls(`[${value.join(', ')}]`)
  if (!isMap(value)) return escapeControls(String(value))
  const tuples = Object.entries(value).map((pair) => `{${JSON.stringify(pair).slice(1, -1)}}`)
  return escapeControls(`[${tuples.join()}]`)
}

const AMQP_TYPES: Readonly<Record<string, string>> = { string: 'longstr', number: 'long', boolean: 'bool' }

/** RabbitMQ gives each argument as its name, type and value. */
const withTypes = (value: unknown): unknown =>
  isMap(value) ? Object.entries(value).map(([name, one]) => [name, AMQP_TYPES[typeof one] ?? 'table', one]) : value

const asJson = (columns: string[], row: unknown[]): string =>
  escapeJson(JSON.stringify(Object.fromEntries(columns.map((name, at) => [name, withTypes(row[at])]))))

function inBox(rows: string[][]): string[] {
  if (rows.length === 0) return []
  const widths = rows[0]!.map((_, at) => rows.reduce((most, row) => Math.max(most, row[at]!.length), 0))
  const rule = ([left, middle, right]: string): string =>
    `${left}${widths.map((width) => '─'.repeat(width + 2)).join(middle)}${right}`
  const line = (row: string[]): string => `│ ${row.map((cell, at) => cell.padEnd(widths[at]!)).join(' │ ')} │`
  return [...rows.flatMap((row, at) => [rule(at === 0 ? '┌┬┐' : '├┼┤'), line(row)]), rule('└┴┘')]
}
