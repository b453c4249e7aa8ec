/** Reads what a command has printed: its result from standard output, and why it has failed from standard error. */
import { isUtf8 } from 'node:buffer'
import { stripVTControlCharacters } from 'node:util'
import { encodingOf } from '../../platform/text/decode.ts'
import { parsePayload } from '../../protocol/msgpack/json-input.ts'
import { Payload } from '../../protocol/payload/payload.ts'

/** Exact JSON as a payload, other text without its last line break, bytes, or undefined for no output. */
export type Output = Payload | string | Buffer | undefined

/** It allows for byte order marks and for the zero bytes of wider encodings. */
const LIKE_JSON = /^[\s\0\ufffd]*[[{]/

export function readOutput(bytes: Buffer, warn: (text: string) => void): Output {
  const text = decode(bytes)?.replace(/^\ufeff+/, '')
  if (text === undefined) {
    if (LIKE_JSON.test(bytes.toString())) warn('the output begins like JSON, but is not UTF-8, so it counts as bytes')
    return bytes
  }
  const json = text.trim()
  if (json === '') return undefined
  try {
    // A version such as 1.10 and a commit such as 4839e21 are valid JSON too. Neither has a signed exponent.
    if (typeof JSON.parse(text) !== 'number' || /e[+-]/i.test(json) || parsePayload(json).text === json)
      return new Payload(json)
  } catch (error) {
    if (LIKE_JSON.test(text)) warn(`the output begins like JSON, but counts as text: ${(error as Error).message}`)
  }
  return text.replace(/\r?\n$/, '')
}

function decode(bytes: Buffer): string | undefined {
  if (isUtf8(bytes)) return bytes.toString()
  const encoding = encodingOf(bytes)
  if (!encoding.startsWith('UTF-16') || bytes.length % 2 !== 0) return undefined
  const text = (encoding === 'UTF-16BE' ? Buffer.from(bytes).swap16() : bytes).toString('utf16le')
  // Binary data can begin with the same two bytes.
  return text.isWellFormed() && !/[^\P{Cc}\s]/u.test(stripVTControlCharacters(text)) ? text : undefined
}

const MOST_LINES = 12
/** Lengths in characters. An error may have 1,024, with the command's name and its exit code. */
const LINE_LENGTH = 500
const ALL_LENGTH = 850
const BETWEEN = ' | '
const FRAME = /^\s+(at|from) \S/

/** The last lines as one. Of a stack trace only the first frame stays, because the cause is above it. */
export function lastLines(bytes: Buffer): string {
  const lines = stripVTControlCharacters(decode(bytes) ?? bytes.toString())
    .split('\n')
    .filter((line, i, all) => /[^\s^~]/.test(line) && !(FRAME.test(line) && FRAME.test(all[i - 1] ?? '')))
    .slice(-MOST_LINES)
    // A progress bar overwrites its line.
    .map((line) => line.trim().split('\r').at(-1)!)
    .map((line) => (line.length > LINE_LENGTH ? `${line.slice(0, LINE_LENGTH).toWellFormed()}…` : line))
  while (lines.join(BETWEEN).length > ALL_LENGTH) lines.shift()
  return lines.join(BETWEEN)
}
