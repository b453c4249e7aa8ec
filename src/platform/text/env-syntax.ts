/**
 * The only reader of `.env`. dotenv knows no line numbers and skips wrong lines in silence, so it gets one at a time.
 */
import { parse } from 'dotenv'
import { NOT_TEXT, readText, TextError } from './decode.ts'

export type Statement = {
  line: number
  text: string
  /** Undefined if the text does not have the form NAME=value. */
  name: string | undefined
  value: string
}

/** One line, or the lines of a quoted value. */
const STATEMENT = /(?<=^|\n)(?:[^\n=#]*=[ \t]*(?:"[^"]*"|'[^']*')(?=[ \t]*(?:#|\n|$)))?[^\n]*/g

/** Leaves out comments, which may be in any encoding. @throws {TextError} or the error of the file system */
export function readStatements(path: string): Statement[] {
  const statements: Statement[] = []
  let line = 1
  for (const text of readText(path, { isLenient: true }).match(STATEMENT)!) {
    if (!/^\s*(#|$)/.test(text)) {
      const [name, value = ''] = Object.entries(parse(text))[0] ?? []
      if (/[\0\ufffd]/.test(name === undefined ? text : value)) throw new TextError(path, line, NOT_TEXT)
      statements.push({ line, text, name, value })
    }
    line += text.split('\n').length
  }
  return statements
}
