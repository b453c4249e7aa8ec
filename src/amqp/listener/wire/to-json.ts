/**
 * Writes checked properties as the JSON of a line, straight from their bytes. The same pass finds out whether they are
 * *exact*: whether from-json.ts makes the same bytes of them again. So the two files must agree on each value's type.
 */
import { isUtf8 } from 'node:buffer'
import { putDigits, uint32At, viewOf } from '../../../protocol/bytes.ts'
import type { Data } from '../../../protocol/envelope.ts'
import { GROWTH, putText } from '../../../protocol/json-text.ts'
import { escapeReservedKeys, RESERVED_KEYS } from '../../../protocol/payload/meta.ts'
import { stringify } from '../../../protocol/payload/text.ts'
import { FLAGS_BYTES, PROPERTIES } from './properties.ts'
import { copyOut, scratchFor } from './scratch.ts'
import { type Field, SIZES, STATED, TYPES } from './tables.ts'

const [QUOTE, COMMA, COLON, BACKSLASH] = [0x22, 0x2c, 0x3a, 0x5c]
/** Room for the names of all properties, and for the few keys of the writer's caller. */
const KEYS_BYTES = 512
/** Whether a byte stands for itself in a JSON text. */
const PLAIN = Uint8Array.from({ length: 256 }, (_, byte) =>
  Number(byte >= 0x20 && byte < 0x7f && byte !== QUOTE && byte !== BACKSLASH),
)
const NULL = Buffer.from('null').readInt32BE()
const KEYS = PROPERTIES.map(({ name }) => `,"${name}":`)

/** V8 needs no object for a number of these bits. */
const HASH_BITS = 2 ** 30 - 1
const hashOf = (name: string): number => [...name].reduce((hash, one) => (31 * hash + one.charCodeAt(0)) & HASH_BITS, 0)
const PROTO = '__proto__'
const PROTO_HASH = hashOf(PROTO)
const RESERVED_HASHES = new Set(RESERVED_KEYS.map(hashOf))
/** The hashes of the names so far, in the open tables. With more names, parsing the JSON is cheaper than comparing. */
const HASHES = new Int32Array(128)

/** All writers share their memory, so each must finish before the next one begins. */
export class JsonWriter {
  /** Whether all properties so far are exact. */
  isExact = true
  /** The headers are not nested deeper than this. */
  depth = 0
  readonly #bytes: Buffer
  readonly #view: DataView
  #used = 0
  #openNames = 0
  /** Whether a name of the headers may be one that a line has in another place or form. */
  #hasOddName = false

  /** @param inputBytes the length of the properties and texts that it will get; it also has room for their Base64 */
  constructor(inputBytes: number) {
    const { bytes, view } = scratchFor((GROWTH + 2) * inputBytes + KEYS_BYTES)
    this.#bytes = bytes
    this.#view = view
  }

  /** @returns bytes that belong to the caller */
  finish(): Buffer {
    return copyOut(this.#bytes, this.#used)
  }

  /** Writes a short piece of JSON that is ASCII. */
  put(json: string): void {
    const bytes = this.#bytes
    const at = this.#used
    for (let i = 0; i < json.length; i++) bytes[at + i] = json.charCodeAt(i)
    this.#used = at + json.length
  }

  string(text: string): void {
    this.#write(stringify(text))
  }

  base64(bytes: Buffer): void {
    this.#bytes[this.#used++] = QUOTE
    this.#used += this.#bytes.write(bytes.toString('base64'), this.#used, 'latin1')
    this.#bytes[this.#used++] = QUOTE
  }

  /** Writes each property as a member of an object, after a comma. */
  properties(raw: Buffer, withHeaders = true): void {
    const flags = (raw[0]! << 8) | raw[1]!
    for (let index = 0, end = FLAGS_BYTES; index < PROPERTIES.length; index++) {
      const { kind, flag } = PROPERTIES[index]!
      if ((flags & flag) === 0) continue
      const at = end
      end += kind === 'text' ? 1 + raw[at]! : kind === 'table' ? 4 + uint32At(raw, at) : kind
      if (kind === 'table' && !withHeaders) {
        this.isExact = false
        continue
      }
      this.put(KEYS[index]!)
      if (kind === 'text') this.#text(raw, at + 1, end)
      else if (kind === 'table') this.nested(raw, at + 4, end, true)
      else {
        const number = kind === 1 ? raw[at]! : longAt(raw, at)
        this.isExact &&= Number.isSafeInteger(number)
        this.#number(number)
      }
    }
  }

  /**
   * Writes a table or a list. A line has what `stringify` makes of the value: an object has a repeated name only once,
   * and puts names such as `1` first. That is rare, so it is left to JavaScript.
   */
  nested(from: Buffer, start: number, end: number, isTable: boolean): void {
    const first = this.#used
    this.#fields(from, start, end, isTable, 1)
    if (!this.#hasOddName) return
    const written = this.#bytes.toString('utf8', first, this.#used)
    const json = stringify(JSON.parse(written))
    this.isExact &&= json === written
    this.#used = first
    this.#write(escapeReservedKeys(json))
  }

  #fields(from: Buffer, start: number, end: number, haveNames: boolean, depth: number): void {
    const bytes = this.#bytes
    const first = this.#used + 1
    const outerNames = this.#openNames
    this.depth = Math.max(this.depth, depth)
    bytes[this.#used++] = haveNames ? 0x7b : 0x5b
    for (let next = start; next < end;) {
      const before = this.#used
      const nameAt = next + 1
      const fieldAt = haveNames ? nameAt + from[next]! : next
      const type = from[fieldAt]!
      const size = SIZES[type]!
      const content = fieldAt + (size === STATED ? 5 : 1)
      next = content + (size === STATED ? uint32At(from, fieldAt + 1) : size)
      if (before > first) bytes[this.#used++] = COMMA
      if (haveNames && !this.#name(from, nameAt, fieldAt, outerNames)) {
        this.#used = before
        continue
      }
      if (type === TYPES.text) this.#text(from, content, next)
      else if (type === TYPES.void) this.#used = bytes.writeInt32BE(NULL, this.#used)
      else if (type === TYPES.table || type === TYPES.list)
        this.#fields(from, content, next, type === TYPES.table, depth + 1)
      else this.#scalar(type, from, content, next)
    }
    bytes[this.#used++] = haveNames ? 0x7d : 0x5d
    this.#openNames = outerNames
  }

  /** @param outerNames how many of `HASHES` belong to other tables  @returns false if the field must be left out */
  #name(from: Buffer, start: number, end: number, outerNames: number): boolean {
    const bytes = this.#bytes
    let at = this.#used
    let next = start
    let hash = 0
    bytes[at++] = QUOTE
    for (; next < end && PLAIN[from[next]!] === 1; next++) {
      hash = (31 * hash + from[next]!) & HASH_BITS
      bytes[at++] = from[next]!
    }
    if (hash === PROTO_HASH && from.toString('latin1', start, end) === PROTO) {
      // MessagePack's decoder would rename this key.
      this.isExact = false
      return false
    }
    bytes[at++] = QUOTE
    if (next < end) this.#text(from, start, end)
    else this.#used = at
    bytes[this.#used++] = COLON
    const mayBeIndex = start < end && from[start]! >= 0x30 && from[start]! <= 0x39
    let isOdd = next < end || mayBeIndex || RESERVED_HASHES.has(hash) || this.#openNames === HASHES.length
    for (let other = outerNames; other < this.#openNames; other++) isOdd ||= HASHES[other] === hash
    if (isOdd) this.#hasOddName = true
    else HASHES[this.#openNames++] = hash
    return true
  }

  #text(from: Buffer, start: number, end: number): void {
    const bytes = this.#bytes
    let at = this.#used
    let next = start
    bytes[at++] = QUOTE
    while (next < end && PLAIN[from[next]!] === 1) bytes[at++] = from[next++]!
    if (next < end) {
      const rest = from.subarray(next, end)
      const text = isUtf8(rest) ? rest : Buffer.from(rest.toString())
      this.isExact &&= text === rest
      at = putText(this.#view, at, viewOf(text), 0, text.length)
    }
    bytes[at] = QUOTE
    this.#used = at + 1
  }

  #scalar(type: number, from: Buffer, start: number, end: number): void {
    const value = scalarOf(String.fromCharCode(type), from, start, end)
    if (typeof value === 'number') {
      this.isExact &&= type === typeOfNumber(value)
      this.#number(value)
    } else {
      this.isExact &&= type === TYPES.boolean && from[start]! <= 1
      this.put(typeof value === 'string' ? `"${value}"` : String(value))
    }
  }

  #number(value: number): void {
    if (value >= 0 && Number.isSafeInteger(value)) this.#used = putDigits(this.#view, this.#used, value)
    else this.put(String(value))
  }

  #write(json: string): void {
    this.#used += this.#bytes.write(json, this.#used)
  }
}

/** The type that a number of JSON gets, as with the Python clients. */
export function typeOfNumber(value: number): number {
  if ((value | 0) === value) return TYPES.integer
  return Number.isSafeInteger(value) ? TYPES.long : TYPES.double
}

/** A signed integer of 64 bits, which is rounded beyond 2^53. */
const longAt = (bytes: Buffer, at: number): number => (uint32At(bytes, at) | 0) * 2 ** 32 + uint32At(bytes, at + 4)

/** The addition turns -0 into 0. */
const plainFloat = (float: number): number | string => (Number.isFinite(float) ? float + 0 : String(float))

/** A text that it gives needs no escapes. */
function scalarOf(type: string, bytes: Buffer, start: number, end: number): boolean | number | string {
  switch (type) {
    case 't':
      return bytes[start] !== 0
    case 'x':
      return bytes.toString('base64', start, end)
    case 'D':
      return bytes.readUInt32BE(start + 1) / 10 ** bytes[start]!
    case 'f':
      return plainFloat(bytes.readFloatBE(start))
    case 'd':
      return plainFloat(bytes.readDoubleBE(start))
    case 'l':
    case 'L':
    case 'T':
      return longAt(bytes, start)
    case 'b':
    case 's':
    case 'I':
      return bytes.readIntBE(start, end - start)
    default:
      return bytes.readUIntBE(start, end - start)
  }
}

/** The value of a field as JSON has it, which may lose its type or some digits. */
export function plainOf({ type, bytes }: Field): unknown {
  if (type === 'V') return null
  if (type === 'S') return bytes.toString()
  if (type !== 'F' && type !== 'A') return scalarOf(type, bytes, 0, bytes.length)
  const writer = new JsonWriter(bytes.length)
  writer.nested(bytes, 0, bytes.length, type === 'F')
  return JSON.parse(writer.finish().toString())
}

/** The same for all properties. */
export function plainPropertiesOf(raw: Buffer): Data {
  const writer = new JsonWriter(raw.length)
  writer.properties(raw)
  return JSON.parse(`{${writer.finish().toString('utf8', ','.length)}}`)
}
