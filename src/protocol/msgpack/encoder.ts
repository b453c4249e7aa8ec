/**
 * Encodes MessagePack, with the same bytes as @msgpack/msgpack. That library reads every text twice, and lists the keys
 * of every map. Here the usual values are read once. All others, such as dates, are left to the library.
 *
 * On the workload `sum` of `npm run bench`, servers need about a tenth more CPU time with the library alone. The
 * library also cannot write payloads exactly.
 */
import { Encoder } from '@msgpack/msgpack'
import { LIMITS } from '../limits.ts'
import { MetaBytes } from '../payload/meta.ts'
import { Payload, PayloadBytes } from '../payload/payload.ts'
import { packJson } from './from-json.ts'
import { ARRAY, BYTES, headerBytes, insertHeader, MAP, TEXT, writeFloat, writeHeader, writeInteger } from './headers.ts'
import { PackedPayload } from './packed-payload.ts'
import { FALSE, NIL, TRUE } from './values.ts'

const library = new Encoder({ ignoreUndefined: true })
/** The library's limit, which ends a cycle. */
const MAX_DEPTH = 100
/** The longest text whose length fits into its type byte. For longer ones, a call of Node is as fast as a loop. */
const SHORT_TEXT = 31
/** The library itself encodes texts up to this length, and does not replace their lone surrogates. */
const UNREPAIRED_TEXT = 50
/** A document with this many bytes in one field is written into a buffer of its own, so that they are copied once. */
const OWN_BYTES = 16 * 1024
/** The room in such a buffer for the fields that follow. */
const SPARE_BYTES = 1024
/** The most bytes of a number, or of the type and length of any other value. */
const HEAD_BYTES = 9

const SCRATCH: Buffer = Buffer.allocUnsafeSlow(LIMITS.frameBytes)
/** The document that is being written. Each `write…` takes the position of a value, and returns where it ends. */
let out = SCRATCH
let isWriting = false
let isExact = false

/** One value that is MessagePack already. It becomes a part of a document as it is. */
export class Encoded {
  readonly pieces: readonly Uint8Array[]

  /** @param pieces its bytes, in one piece or several */
  constructor(...pieces: Uint8Array[]) {
    this.pieces = pieces
  }

  get length(): number {
    return this.pieces.reduce((sum, piece) => sum + piece.length, 0)
  }
}

/**
 * Encodes a value. Safe integers stay integers, and `undefined` fields are left out. A `Payload` is exact.
 * @returns bytes that belong to the caller
 */
export const encode = (value: unknown): Buffer => encodeAs(value, false)

/**
 * For payloads that are JavaScript values: also takes bigints, `Map`s and -0.
 * @throws {TypeError} where `encode` would change a value, such as a lone surrogate or a `Set`
 */
export const encodeExactly = (value: unknown): Buffer => encodeAs(value, true)

function encodeAs(value: unknown, exact: boolean): Buffer {
  // A getter of the value that is being written has called this.
  if (isWriting) return Buffer.from(library.encodeSharedRef(value))
  isWriting = true
  isExact = exact
  try {
    const end = write(value, 0, 1)
    if (out !== SCRATCH && out.length - end <= 2 * SPARE_BYTES) return out.subarray(0, end)
    const bytes = Buffer.allocUnsafe(end)
    out.copy(bytes, 0, 0, end)
    return bytes
  } finally {
    out = SCRATCH
    isWriting = false
  }
}

function reserve(at: number, bytes: number): void {
  if (at + bytes > out.length) move(at, 2 * at + bytes)
}

function move(used: number, size: number): void {
  const next = Buffer.allocUnsafeSlow(size)
  out.copy(next, 0, 0, used)
  out = next
}

function write(value: unknown, at: number, depth: number): number {
  if (depth > MAX_DEPTH) throw new Error(`Too deep objects in depth ${depth}`)
  if (typeof value === 'string') return writeText(value, at)
  reserve(at, HEAD_BYTES)
  if (typeof value === 'number') return writeNumber(value, at)
  if (value === null || value === undefined || typeof value === 'boolean') {
    out[at] = value === true ? TRUE : value === false ? FALSE : NIL
    return at + 1
  }
  if (value.constructor === Object) return writeMap(value as Record<string, unknown>, at, depth)
  if (Array.isArray(value)) return writeArray(value, at, depth)
  if (value instanceof Encoded) return value.pieces.reduce((end, piece) => writeEncoded(piece, end), at)
  if (value instanceof MetaBytes) return writeMap(value.toJSON(), at, depth)
  if (value instanceof Payload) return writeEncoded(packedOf(value), at)
  if (value instanceof Uint8Array) return writeBytes(value, at)
  if (!isExact || value instanceof Date || ArrayBuffer.isView(value)) return writeOther(value, at)
  if (typeof value === 'bigint') return writeBigInt(value, at)
  if (value instanceof Map) return writeEntries(value, at, depth)
  const kind = Object.prototype.toString.call(value).slice('[object '.length, -1)
  if (kind !== 'Object') throw new TypeError(`MessagePack has no value for a ${kind}`)
  return writeMap(value as Record<string, unknown>, at, depth)
}

function packedOf(payload: Payload): Buffer {
  if (payload instanceof PackedPayload) return payload.packed
  return packJson(payload instanceof PayloadBytes ? payload.bytes : payload.text)
}

const writeOther = (value: unknown, at: number): number => writeEncoded(library.encodeSharedRef(value), at)

function writeEncoded(bytes: Uint8Array, at: number): number {
  reserve(at, bytes.length)
  out.set(bytes, at)
  return at + bytes.length
}

function writeBigInt(value: bigint, at: number): number {
  if (value < -(2n ** 63n) || value >= 2n ** 64n) throw new TypeError('an integer does not fit into 64 bits')
  return writeEncoded(packJson(String(value)), at)
}

function writeNumber(value: number, at: number): number {
  const isFloat = !Number.isSafeInteger(value) || (isExact && Object.is(value, -0))
  return isFloat ? writeFloat(out, at, value) : writeInteger(out, at, value)
}

function writeText(text: string, at: number): number {
  const { length } = text
  reserve(at, HEAD_BYTES + 3 * length)
  if (length > SHORT_TEXT) return writeUtf8(text, at)
  const bytes = out
  for (let i = 0; i < length; i++) {
    const unit = text.charCodeAt(i)
    if (unit > 0x7f) return writeUtf8(text, at)
    bytes[at + 1 + i] = unit
  }
  bytes[at] = TEXT.fix | length
  return at + 1 + length
}

/** The size is known only afterwards. In the rare case that it needs a longer head, the text is moved. */
function writeUtf8(text: string, at: number): number {
  if (isExact && !text.isWellFormed()) throw new TypeError('a text is not well-formed Unicode')
  if (text.length <= UNREPAIRED_TEXT && !text.isWellFormed()) return writeOther(text, at)
  const guess = at + headerBytes(TEXT, text.length)
  const size = out.write(text, guess)
  const start = at + headerBytes(TEXT, size)
  if (start !== guess) out.copyWithin(start, guess, guess + size)
  return writeHeader(out, at, TEXT, size) + size
}

function writeBytes(bytes: Uint8Array, at: number): number {
  const room = HEAD_BYTES + bytes.length
  if (out === SCRATCH && bytes.length >= OWN_BYTES) move(at, at + room + SPARE_BYTES)
  else reserve(at, room)
  const start = writeHeader(out, at, BYTES, bytes.length)
  out.set(bytes, start)
  return start + bytes.length
}

function writeArray(items: readonly unknown[], at: number, depth: number): number {
  const { length } = items
  let end = writeHeader(out, at, ARRAY, length)
  for (let i = 0; i < length; i++) end = write(items[i], end, depth + 1)
  return end
}

function writeEntries(map: ReadonlyMap<unknown, unknown>, at: number, depth: number): number {
  let end = writeHeader(out, at, MAP, map.size)
  for (const [key, value] of map) end = write(value, write(key, end, depth + 1), depth + 1)
  return end
}

/** The entries are counted while they are written. 16 or more are then moved, to make room for their count. */
function writeMap(map: Record<string, unknown>, at: number, depth: number): number {
  let end = at + 1
  let count = 0
  for (const key in map) {
    // biome-ignore lint/suspicious/noPrototypeBuiltins: inside `for … in`, only this form of the check costs nothing
    if (!Object.prototype.hasOwnProperty.call(map, key)) continue
    const value = map[key]
    if (value === undefined) continue
    end = write(value, writeText(key, end), depth + 1)
    count++
  }
  reserve(end, HEAD_BYTES)
  return insertHeader(out, at, end, MAP, count)
}
