/**
 * Writes CSV as in RFC 4180: a value with a separator, quote or line end is quoted, quotes are doubled, lines end with CRLF.
 *
 * Users' text may be opened in a terminal or a spreadsheet. Control characters are therefore escaped as in JSON, except tabs
 * and line ends, and text that a spreadsheet would run as a formula gets a leading apostrophe.
 *
 * Where the decimal sign is a comma, Excel splits a row at semicolons. It then ignores our quotes, which are in the middle of its
 * cells. So a cell may also begin after any semicolon, tab or line end within a value, and a formula there gets an apostrophe too.
 */
import { escapeJson, escapeUnit } from '../../protocol/escape.ts'
import { stringify } from '../../protocol/payload/text.ts'

const CONTROLS = /\r(?!\n)|(?![\t\r\n])\p{Cc}/gu
// Spreadsheets ignore leading spaces, and some also accept the full-width signs.
const FORMULA = /^(?:[\t\r]|\s*[=+\-@＝＋－＠])/
/** What may stand between the beginning of a cell and a formula, and the formula's first sign if one follows. */
const BEFORE_FORMULA = /([\s";]+)([=+\-@＝＋－＠]?)/g

/** Without it, Excel reads a file in the code page of the machine. */
export const BYTE_ORDER_MARK = '\ufeff'

/** Formats one row. A value that is not text is written as JSON. */
export const csvRow = (values: readonly unknown[]): string => `${values.map(cell).join(',')}\r\n`

function cell(value: unknown): string {
  if (value === undefined || value === null) return ''
  const text = textOf(value)
  return /[",;\t\r\n]/.test(text) ? inQuotes(text) : text
}

/** For a format that quotes every cell. */
export const quotedCell = (value: string): string => inQuotes(textOf(value))

const inQuotes = (text: string): string => `"${text.replaceAll('"', '""')}"`

const textOf = (value: unknown): string =>
  (typeof value === 'string' ? harmless(value) : stringify(value)).replace(BEFORE_FORMULA, harmlessWithin)

function harmlessWithin(match: string, before: string, sign: string): string {
  if (sign === '') return match
  const start = Math.max(...[';', '\t', '\n'].map((separator) => before.lastIndexOf(separator))) + 1
  return start === 0 ? match : `${match.slice(0, start)}'${match.slice(start)}`
}

function harmless(text: string): string {
  const plain = escapeJson(text.replace(CONTROLS, escapeUnit))
  return FORMULA.test(plain) ? `'${plain}` : plain
}
