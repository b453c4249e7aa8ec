/**
 * Turns the bytes of every file and stream that a person provides into text. It reads UTF-8, and UTF-16 that begins with a
 * byte order mark. It refuses anything else, because a guess would store garbled text for good. Its errors never quote the
 * text, which may be a secret.
 */
import { readFileSync } from 'node:fs'
import { TextDecoder } from 'node:util'

/** Text that cannot be read. The message is one line: where it is, the cause, and what to do. */
export class TextError extends TypeError {
  constructor(source: string, line: number, cause: string) {
    super(`${source}, line ${line}: ${cause}`)
  }
}

export type DecodeOptions = {
  /** The longest line, in bytes of UTF-8. */
  maxBytes?: number
  /** What the error says of a longer line. */
  tooLong?: string
  /** Wrong bytes become U+FFFD, for a caller that uses only some of the lines. */
  isLenient?: boolean
}

export const NOT_TEXT = 'it is not UTF-8, but perhaps Latin-1, Windows-1252 ("ANSI") or UTF-16; save the text as UTF-8'
const MARKS: Readonly<Record<string, string>> = { fffe: 'UTF-16LE', feff: 'UTF-16BE' }

export const encodingOf = (bytes: Buffer): string => MARKS[bytes.toString('hex', 0, 2)] ?? 'UTF-8'

/** Every line end becomes `\n`. @param source names the bytes in errors @throws {TextError} */
export const decodeText = (bytes: Buffer, source: string, options: DecodeOptions = {}): string =>
  [...createSplitter(encodingOf(bytes), source, options)(bytes, true)].join('\n')

/** @throws {TextError} or the error of the file system */
export const readText = (path: string, options?: DecodeOptions): string => decodeText(readFileSync(path), path, options)

/** The lines of a stream. It stops reading at the first wrong line, and destroys the stream. @throws {TextError} */
export async function* decodeLines(
  input: AsyncIterable<Buffer | string>,
  source: string,
  options: DecodeOptions = {},
): AsyncGenerator<string, void> {
  let split: Splitter | undefined
  let held = Buffer.alloc(0)
  for await (const piece of input) {
    held = Buffer.concat([held, typeof piece === 'string' ? Buffer.from(piece) : piece])
    // A mark has two bytes.
    if (split === undefined && held.length < 2 && held[0] !== 0x0a) continue
    split ??= createSplitter(encodingOf(held), source, options)
    yield* split(held, false)
    held = Buffer.alloc(0)
  }
  yield* (split ?? createSplitter('UTF-8', source, options))(held, true)
}

/** Takes the next bytes, and yields the lines that they complete. */
type Splitter = (bytes: Buffer, isLast: boolean) => Generator<string>

function createSplitter(encoding: string, source: string, options: DecodeOptions): Splitter {
  const { maxBytes = Number.POSITIVE_INFINITY, isLenient = false } = options
  const decoder = new TextDecoder(encoding, { fatal: !isLenient })
  let [rest, number, isAfterCr] = ['', 1, false]
  const refuse = (cause = options.tooLong ?? `it is longer than the limit of ${maxBytes} bytes`): never => {
    throw new TextError(source, number, cause)
  }
  const decode = (bytes: Buffer, stream: boolean): string => {
    try {
      return decoder.decode(bytes, { stream })
    } catch {
      return refuse(NOT_TEXT)
    }
  }
  const complete = (end: string): string => {
    // Files that were joined have a mark at the beginning of a later line too.
    const line = (rest + end).replace(/^\ufeff+/, '')
    // UTF-16 without a mark can be valid UTF-8, but it has zero bytes.
    if (!isLenient && line.includes('\0')) refuse(NOT_TEXT)
    if (line.length * 3 > maxBytes && Buffer.byteLength(line) > maxBytes) refuse()
    rest = ''
    number++
    return line
  }
  return function* (bytes, isLast) {
    // The decoder gets one line at a time, so that the lines before a wrong one count, and its number is known.
    for (let start = 0, end = 0; start < bytes.length; start = end) {
      end = bytes.indexOf(0x0a, start) + 1 || bytes.length
      const text = decode(bytes.subarray(start, end), true)
      const parts = (isAfterCr ? text.replace(/^\n/, '') : text).split(/\r\n?|\n/)
      if (text !== '') isAfterCr = text.endsWith('\r')
      for (const part of parts.slice(0, -1)) yield complete(part)
      rest += parts.at(-1)
      if (rest.length > maxBytes + 1) refuse()
    }
    if (!isLast) return
    rest += decode(Buffer.alloc(0), false)
    if (rest !== '') yield complete('')
  }
}
