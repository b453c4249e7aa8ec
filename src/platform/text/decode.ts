/**
 * Turns the bytes of every file and stream that a person provides into text. It reads UTF-8, and UTF-16 that begins with a
 * byte order mark. It refuses anything else, because a guess would store garbled text for good. Its errors never quote the
 * text, which may be a secret.
 */
import { isUtf8 } from 'node:buffer'
import { readFileSync } from 'node:fs'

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
  /** Whether wrong bytes do no harm after this beginning of a line, as in a comment. */
  isHarmlessAfter?(beginning: string): boolean
}

type Encoding = 'UTF-8' | 'UTF-16LE' | 'UTF-16BE' | 'UTF-32'

/** The first mark of UTF-32 begins like that of UTF-16LE, so the order matters. */
const MARKS: readonly [Buffer, Encoding][] = [
  [Buffer.of(0xff, 0xfe, 0, 0), 'UTF-32'],
  [Buffer.of(0, 0, 0xfe, 0xff), 'UTF-32'],
  [Buffer.of(0xff, 0xfe), 'UTF-16LE'],
  [Buffer.of(0xfe, 0xff), 'UTF-16BE'],
]
const [LF, CR] = [0x0a, 0x0d]
/** The length of the byte order mark in UTF-8. */
const MARK_BYTES = 3
/** Every other byte of Latin letters in UTF-16 is zero, and so is half of each line end. */
const LIKE_UTF16 = /^\0|\0$|\0.\0/s

export const encodingOf = (bytes: Buffer): Encoding =>
  MARKS.find(([mark]) => mark.equals(bytes.subarray(0, mark.length)))?.[1] ?? 'UTF-8'

/** Every line end becomes `\n`. @param source names the bytes in errors @throws {TextError} */
export function decodeText(bytes: Buffer, source: string, options: DecodeOptions = {}): string {
  return [...createSplitter(source, options)(bytes, true)].join('\n')
}

/** @throws {TextError} or the error of the file system */
export const readText = (path: string, options?: DecodeOptions): string => decodeText(readFileSync(path), path, options)

/** The lines of a stream. It stops reading at the first wrong line, and destroys the stream. @throws {TextError} */
export async function* decodeLines(
  input: AsyncIterable<Buffer | string>,
  source: string,
  options: DecodeOptions = {},
): AsyncGenerator<string, void> {
  const split = createSplitter(source, options)
  for await (const piece of input) yield* split(typeof piece === 'string' ? Buffer.from(piece) : piece, false)
  yield* split(Buffer.alloc(0), true)
}

/** @returns a function that takes the next bytes, and yields the lines that they complete */
function createSplitter(source: string, options: DecodeOptions): (piece: Buffer, isLast: boolean) => Generator<string> {
  const { maxBytes = Number.POSITIVE_INFINITY } = options
  let encoding: Encoding | undefined
  let rest: Buffer = Buffer.alloc(0)
  /** How many bytes of the rest are known to contain no line end. */
  let searched = 0
  const append = createAppend()
  let isAfterCr = false
  let number = 1
  const refuse = (cause: string): never => {
    throw new TextError(source, number, cause)
  }
  const tooLong = options.tooLong ?? `it is longer than the limit of ${maxBytes} bytes`
  const lineOf = (bytes: Buffer, from: Encoding): string => {
    const text = from === 'UTF-8' ? fromUtf8(bytes, options, refuse) : fromUtf16(bytes, from, refuse)
    // Files that were joined have a mark at the beginning of a later line too.
    const line = text.replace(/^\ufeff+/, '')
    if (line.length * 3 > maxBytes && Buffer.byteLength(line) > maxBytes) refuse(tooLong)
    number++
    return line
  }
  return function* (piece, isLast) {
    const bytes = rest.length === 0 ? piece : append(rest, piece)
    rest = bytes
    if (encoding === undefined && !isLast && mayBecomeMark(bytes)) return
    encoding ??= encodingOf(bytes)
    if (encoding === 'UTF-32') refuse('the text is UTF-32; save it as UTF-8')
    const width = encoding === 'UTF-8' ? 1 : 2
    const [low, high] = encoding === 'UTF-16BE' ? [1, 0] : [0, 1]
    let start = 0
    let at = searched
    for (; at + width <= bytes.length; at += width) {
      const unit = width === 1 || bytes[at + high] === 0 ? bytes[at + low] : undefined
      if (unit === CR || (unit === LF && !isAfterCr)) yield lineOf(bytes.subarray(start, at), encoding)
      if (unit === CR || unit === LF) start = at + width
      isAfterCr = unit === CR
    }
    rest = bytes.subarray(start)
    searched = at - start
    if (rest.length > maxBytes * width + MARK_BYTES) refuse(tooLong)
    if (isLast && rest.length > 0) yield lineOf(rest, encoding)
  }
}

/** Like `Buffer.concat`, but with spare room, so that a long line is not copied again for each piece. */
function createAppend(): (rest: Buffer, piece: Buffer) => Buffer {
  let store = Buffer.allocUnsafeSlow(0)
  return (rest, piece) => {
    const length = rest.length + piece.length
    let start = rest.byteOffset
    if (rest.buffer !== store.buffer || start + length > store.length) {
      store = Buffer.allocUnsafeSlow(2 * length)
      store.set(rest)
      start = 0
    }
    store.set(piece, start + rest.length)
    return store.subarray(start, start + length)
  }
}

const mayBecomeMark = (bytes: Buffer): boolean =>
  MARKS.some(([mark]) => bytes.length < mark.length && bytes.equals(mark.subarray(0, bytes.length)))

function fromUtf8(bytes: Buffer, { isHarmlessAfter }: DecodeOptions, refuse: (cause: string) => never): string {
  const text = bytes.toString()
  const isLikeUtf16 = text.includes('\0') && LIKE_UTF16.test(text)
  if (!isLikeUtf16 && isUtf8(bytes)) return text
  if (isHarmlessAfter?.(text.slice(0, text.search(/[\0\ufffd]/)))) return text
  if (isLikeUtf16) return refuse('it has zero bytes, as UTF-16 without a byte order mark has; save the text as UTF-8')
  return refuse('it is not UTF-8, but perhaps Latin-1 or Windows-1252 ("ANSI"); save the text as UTF-8')
}

function fromUtf16(bytes: Buffer, encoding: Encoding, refuse: (cause: string) => never): string {
  const isWhole = bytes.length % 2 === 0
  const text = (isWhole && encoding === 'UTF-16BE' ? Buffer.from(bytes).swap16() : bytes).toString('utf16le')
  if (isWhole && text.isWellFormed()) return text
  return refuse('the text begins as UTF-16, but this line is not; save the text as UTF-8')
}
