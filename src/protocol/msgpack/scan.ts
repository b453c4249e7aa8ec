/**
 * Checks a MessagePack document without decoding it, so that a hostile one is refused before it costs memory: 1,200
 * bytes of nested array headers would make a decoder allocate 200 MB.
 */

import { isUtf8 } from 'node:buffer'
import { LIMITS } from '../limits.ts'
import { FIXED, isExtension, sizeAt, WIDTH } from './values.ts'

/**
 * How many values are still to come at each level. All scans share this array, because allocating it takes longer than
 * scanning a small document. A scan writes each level before it reads it.
 */
const left = new Int32Array(LIMITS.depth + 1)

/** In MessagePack, the first character of a text is a whole document: a small number. */
function aboutRest(bytes: Uint8Array, rest: number): string {
  const isAscii = bytes[0]! >= 0x09 && bytes[0]! < 0x7f
  return `${rest} bytes follow the document${isAscii ? ', which looks like JSON or other text; send MessagePack' : ''}`
}

/**
 * Why a document is refused, or null. A valid document is complete, with nothing after it. Its only extensions are
 * timestamps, its texts are UTF-8, it is not nested too deeply, and it declares no more elements than it has bytes.
 * @param isInput whether to check the nanoseconds of timestamps too. A stored payload may have too many, and must still
 *   reach its readers.
 */
export function scan(bytes: Uint8Array, isInput = false, mostBytes: number = LIMITS.frameBytes): string | null {
  const length = bytes.length
  if (length === 0) return 'the frame is empty'
  if (length > mostBytes) return `the frame has ${length} bytes, at most ${mostBytes} are allowed`
  let depth = 0
  let declared = 0
  let at = 0
  left[0] = 1
  for (;;) {
    while (left[depth] === 0) {
      if (depth === 0) return at === length ? null : aboutRest(bytes, length - at)
      depth--
    }
    left[depth]!--
    if (at >= length) return 'the document ends too early'
    const type = bytes[at++]!
    let children = -1
    if (type < 0x80 || type >= 0xe0) continue
    if (type < 0x90) children = (type & 0x0f) * 2
    else if (type < 0xa0) children = type & 0x0f
    else if (type < 0xc0) {
      at += type & 0x1f
      if (at <= length && !isText(bytes, at - (type & 0x1f), at)) return NOT_TEXT
    } else {
      if (isExtension(type)) {
        const start = at
        at = endOfTimestamp(bytes, at)
        if (at === -1) return aboutExtension(bytes, start)
        if (at > length) return 'the document ends too early'
        if (isInput && nanosecondsOf(bytes, type, at) >= 1e9) return `${BAD_TIMESTAMP} at most 999,999,999 nanoseconds`
        continue
      }
      const fixed = FIXED[type - 0xc0]!
      if (fixed >= 0) at += fixed
      else {
        const width = WIDTH[type - 0xc0]!
        if (width === 0) return 'the document has a byte that MessagePack does not use (0xc1)'
        if (at + width > length) return 'the document ends too early'
        const size = sizeAt(bytes, at - 1)
        at += width
        if (type >= 0xdc) children = type >= 0xde ? size * 2 : size
        else {
          at += size
          if (type >= 0xd9 && at <= length && !isText(bytes, at - size, at)) return NOT_TEXT
        }
      }
    }
    if (at > length) return 'the document ends too early'
    if (children >= 0) {
      declared += children
      if (declared > length) return `the document declares more elements than its ${length} bytes can hold`
      if (depth === LIMITS.depth) return `the document is nested more than ${LIMITS.depth} deep`
      left[++depth] = children
    }
  }
}

/**
 * Reads the only extension that MessagePack itself defines: type -1 with 4, 8 or 12 bytes. Many libraries encode dates
 * this way.
 * @param at the position after the type byte
 * @returns where it ends, or -1 if it is another extension
 */
function endOfTimestamp(bytes: Uint8Array, at: number): number {
  const type = bytes[at - 1]!
  if (type === 0xd6 && bytes[at] === 0xff) return at + 5
  if (type === 0xd7 && bytes[at] === 0xff) return at + 9
  return type === 0xc7 && bytes[at] === 12 && bytes[at + 1] === 0xff ? at + 14 : -1
}

/** @param end where the timestamp ends */
function nanosecondsOf(bytes: Uint8Array, type: number, end: number): number {
  if (type === 0xd6) return 0
  const view = new DataView(bytes.buffer, bytes.byteOffset, end)
  return type === 0xd7 ? view.getUint32(end - 8) >>> 2 : view.getUint32(end - 12)
}

const BAD_TIMESTAMP = 'a timestamp (extension type -1) must have'

/** msgpackr's `new Packr()` writes maps with this extension. */
const RECORD = 0x72

/** @param at the position after the extension's first byte */
function aboutExtension(bytes: Uint8Array, at: number): string {
  const first = bytes[at - 1]!
  const width = WIDTH[first - 0xc0]!
  const type = bytes[at + width]
  if (type === undefined) return 'the document ends too early'
  if (type === 0xff) {
    const form = width === 0 ? `fixext ${1 << (first - 0xd4)}` : `ext ${8 * width} with ${sizeAt(bytes, at - 1)} bytes`
    return `${BAD_TIMESTAMP} the form fixext 4, fixext 8, or ext 8 with 12 bytes, got ${form}`
  }
  const advice = type === RECORD ? '; with msgpackr, set useRecords: false' : ''
  return `extension types other than timestamps are not allowed, got type ${(type << 24) >> 24}${advice}`
}

const NOT_TEXT = 'a text is not UTF-8'

/** From this length on, a call of Node is faster than a loop. */
const NATIVE_FROM = 64

/** Decoders silently replace what is not UTF-8, so two different names could become the same. */
function isText(bytes: Uint8Array, start: number, end: number): boolean {
  let at = start
  if (end - start < NATIVE_FROM) while (at < end && bytes[at]! < 0x80) at++
  return at === end || isUtf8(new Uint8Array(bytes.buffer, bytes.byteOffset + at, end - at))
}
