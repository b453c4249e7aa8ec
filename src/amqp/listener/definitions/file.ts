/** Reads a definitions file, from disk or from a request. Its errors quote none of the text, which has passwords. */
import { closeSync, openSync, readSync } from 'node:fs'
import { parse } from 'lossless-json'
import { decodeText, TextError } from '../../../platform/text/decode.ts'
import { type Data, isDeeper, isMap } from '../../../protocol/envelope.ts'
import { LISTENER_LIMITS } from '../limits.ts'

/** The message names the file and the cause. */
export class DefinitionsError extends Error {}

const CAUSES: Readonly<Record<string, string>> = {
  ENOENT: 'there is no such file',
  EISDIR: 'it is a folder; Docker mounts one in place of a file that is missing',
}

/** Only people write comments, and removing them takes up to 100 times the text's size in memory. */
const LENIENT_LENGTH = 1 << 20
/** Each captures what is to be removed. It also matches strings, and a comment without an end, to skip them. */
const COMMENT = /"[^"\\]*(?:\\.[^"\\]*)*"?|(\/\/[^\r\n]*|\/\*.*?\*\/)|\/\*.*/gs
const TRAILING_COMMA = /"[^"\\]*(?:\\.[^"\\]*)*"?|(,)(?=\s*[\]}])/gs

/** A string, with its colon if it is a key. */
const STRING = /"[^"\\]*(?:\\.[^"\\]*)*"\s*(:)?/g

/** @throws {DefinitionsError} */
export const readDefinitionsFile = (path: string): Data =>
  readDefinitions(path, () => readUpTo(path, LISTENER_LIMITS.definitionsBytes))

/** For the tools, whose `-` is the standard input. That may be a socket, which has no path. @throws {DefinitionsError} */
export async function readDefinitionsInput(path: string): Promise<Data> {
  if (path !== '-') return readDefinitionsFile(path)
  const [name, pieces, most] = ['the standard input', [] as Buffer[], LISTENER_LIMITS.definitionsBytes]
  let length = 0
  for await (const piece of process.stdin) {
    length += piece.length
    if (length > most) throw new DefinitionsError(`${name}: ${tooLarge(most)}`)
    pieces.push(piece)
  }
  return readDefinitions(name, () => Buffer.concat(pieces))
}

const tooLarge = (most: number): string => `it is larger than the limit of ${most >> 20} MiB`

/** @param path names the bytes in errors  @throws {DefinitionsError} */
export function readDefinitions(path: string, readBytes: () => Buffer): Data {
  let text = ''
  try {
    text = decodeText(readBytes(), path)
    if (text.trim() === '') throw new Error('it is empty')
    const file = parsePlainly(text) ?? parseLeniently(text)
    if (!isMap(file)) throw new Error('it must be a JSON object, as rabbitmqctl export_definitions writes it')
    if (isDeeper(file, LISTENER_LIMITS.tableDepth)) throw new RangeError()
    return file
  } catch (error) {
    const { code = '', message } = error as NodeJS.ErrnoException
    if (error instanceof TextError) throw new DefinitionsError(message)
    if (code === 'EACCES')
      throw new DefinitionsError(`${path}: the user with uid ${process.geteuid?.()} may not read it`)
    if (error instanceof RangeError) throw new DefinitionsError(`${path}: it is nested too deep`)
    const [, cause, position] = (error instanceof SyntaxError && /^(.*) at position (\d+)$/s.exec(message)) || []
    if (cause === undefined) throw new DefinitionsError(`${path}: ${CAUSES[code] ?? message}`)
    const line = text.slice(0, Number(position)).split('\n').length
    const why = text[Number(position)] === '#' ? 'remove the comment' : cause
    throw new DefinitionsError(`${path}, line ${line}: it is not valid JSON: ${why}`)
  }
}

/**
 * `lossless-json` takes 20 times a text's size in memory, so it gets only the texts that need it.
 * @returns undefined if `JSON.parse` fails, or loses a repeated key or some digits
 */
function parsePlainly(text: string): unknown {
  let keys = 0
  const isExact = (value: unknown): boolean => {
    if (typeof value === 'number') return Math.abs(value) <= Number.MAX_SAFE_INTEGER
    if (Array.isArray(value)) return value.every(isExact)
    const values = isMap(value) ? Object.values(value) : []
    keys += values.length
    return values.every(isExact)
  }
  try {
    const value: unknown = JSON.parse(text)
    for (const [, colon] of text.matchAll(STRING)) if (colon !== undefined) keys--
    return isExact(value) && keys === 0 ? value : undefined
  } catch {
    return undefined
  }
}

/** RabbitMQ 3.10 takes comments and trailing commas. They become spaces, so that an error keeps its position. */
function parseLeniently(text: string): unknown {
  const blank = (all: string, found?: string): string => (found === undefined ? all : ' '.repeat(all.length))
  try {
    // Unlike `JSON.parse`, it refuses a repeated key instead of dropping the first value.
    return parse(text, null, readNumber)
  } catch (error) {
    if (!(error instanceof SyntaxError) || text.length > LENIENT_LENGTH) throw error
    return parse(text.replace(COMMENT, blank).replace(TRAILING_COMMA, blank), null, readNumber)
  }
}

/** A pipe has no size, so only reading tells. */
function readUpTo(path: string, most: number): Buffer {
  const [file, bytes] = [openSync(path, 'r'), Buffer.allocUnsafe(most + 1)]
  try {
    for (let length = 0; length <= most;) {
      const count = readSync(file, bytes, { offset: length })
      if (count === 0) return bytes.subarray(0, length)
      length += count
    }
    throw new Error(tooLarge(most))
  } finally {
    closeSync(file)
  }
}

function readNumber(text: string): number {
  if (Math.abs(Number(text)) <= Number.MAX_SAFE_INTEGER) return Number(text)
  throw new Error(`the number ${text.slice(0, 30)} is beyond 2^53, and would be rounded`)
}
