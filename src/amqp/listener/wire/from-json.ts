/**
 * Writes JSON as properties and fields, straight from its bytes, with the types that the Python clients choose.
 * to-json.ts is the way back. All JSON that is read here must be valid.
 */
import { closingQuote, viewOf } from '../../../protocol/bytes.ts'
import type { Data } from '../../../protocol/envelope.ts'
import { putUnescaped } from '../../../protocol/json-text.ts'
import { JsonMembers, memberNames } from '../../../protocol/payload/json-members.ts'
import { FLAGS_BYTES, PROPERTIES, type Properties, splitProperties } from './properties.ts'
import { copyOut, scratchFor } from './scratch.ts'
import { type Field, readList, TYPES } from './tables.ts'
import { typeOfNumber } from './to-json.ts'

const [QUOTE, COMMA, MINUS, COLON, BACKSLASH] = [0x22, 0x2c, 0x2d, 0x3a, 0x5c]
const [LETTER_F, LETTER_N, LETTER_T] = [0x66, 0x6e, 0x74]
const [OPEN_LIST, CLOSE_LIST, OPEN_MAP, CLOSE_MAP] = [0x5b, 0x5d, 0x7b, 0x7d]
/** The most bytes of a field for one byte of JSON: `0,` takes five. */
const GROWTH = 3
const SPARE_BYTES = 16
const SHORT_TEXT_BYTES = 255
/** Up to this many digits, a double represents an integer exactly. */
const EXACT_DIGITS = 15

class FieldWriter {
  readonly #json: Buffer
  /** What is read next. */
  #next = 0
  readonly #bytes: Buffer
  readonly #view: DataView
  #used = 0

  constructor(json: Buffer) {
    const { bytes, view } = scratchFor(GROWTH * json.length + SPARE_BYTES)
    this.#json = json
    this.#bytes = bytes
    this.#view = view
  }

  /** A value that does not fit its property is left out. */
  properties(members: JsonMembers): Buffer {
    let flags = 0
    this.#used = FLAGS_BYTES
    for (let index = 0; index < PROPERTIES.length; index++) {
      const { kind, flag } = PROPERTIES[index]!
      this.#next = members.starts[index]!
      if (this.#next === -1) continue
      const first = this.#json[this.#next]!
      if (kind === 'text' && first === QUOTE) flags |= this.#shortText() ? flag : 0
      else if (kind === 'table' && first === OPEN_MAP) {
        this.#fields(true)
        flags |= flag
      } else if (typeof kind === 'number' && beginsNumber(first)) flags |= this.#integer(kind) ? flag : 0
    }
    this.#view.setUint16(0, flags)
    return copyOut(this.#bytes, this.#used)
  }

  list(): Buffer {
    this.#fields(false)
    return copyOut(this.#bytes, this.#used)
  }

  /** Writes a table or a list after its length, one token in each round. A field whose name is too long is left out. */
  #fields(haveNames: boolean): void {
    const json = this.#json
    const bytes = this.#bytes
    const lengthAt = this.#used
    let leftOutAt = -1
    this.#used += 4
    this.#next++
    for (let isName = haveNames; ; isName = haveNames && !isName) {
      let first = json[this.#next]!
      while (first <= 0x20 || first === COMMA || first === COLON) first = json[++this.#next]!
      if (first === CLOSE_MAP || first === CLOSE_LIST) break
      if (this.#next >= json.length) throw new Error('the JSON of some headers is not valid')
      // This byte is a name's length, or a value's type.
      const headAt = this.#used++
      if (first === QUOTE) {
        const start = this.#used + (isName ? 0 : 4)
        let at = start
        let next = this.#next + 1
        while (next < json.length && json[next] !== QUOTE && json[next] !== BACKSLASH) bytes[at++] = json[next++]!
        this.#used = at
        this.#next = next + 1
        if (json[next] === BACKSLASH) this.#unescapeFrom(next)
        bytes[headAt] = isName ? this.#used - start : TYPES.text
        if (!isName) this.#view.setUint32(headAt + 1, this.#used - start)
        else leftOutAt = this.#used - start > SHORT_TEXT_BYTES ? headAt : -1
      } else if (first === OPEN_MAP || first === OPEN_LIST) {
        bytes[headAt] = first === OPEN_MAP ? TYPES.table : TYPES.list
        this.#fields(first === OPEN_MAP)
      } else if (first === LETTER_N) {
        bytes[headAt] = TYPES.void
        this.#next += 'null'.length
      } else if (first === LETTER_T || first === LETTER_F) {
        bytes[headAt] = TYPES.boolean
        bytes[this.#used++] = Number(first === LETTER_T)
        this.#next += first === LETTER_T ? 'true'.length : 'false'.length
      } else bytes[headAt] = this.#number()
      if (!isName && leftOutAt !== -1) this.#used = leftOutAt
    }
    this.#next++
    this.#view.setUint32(lengthAt, this.#used - lengthAt - 4)
  }

  /** Writes a text after its length. @returns whether the length fits into a byte; if not, nothing is written */
  #shortText(): boolean {
    const json = this.#json
    const lengthAt = this.#used++
    let next = this.#next + 1
    while (next < json.length && json[next] !== QUOTE && json[next] !== BACKSLASH)
      this.#bytes[this.#used++] = json[next++]!
    if (json[next] === BACKSLASH) this.#unescapeFrom(next)
    const length = this.#used - lengthAt - 1
    this.#bytes[lengthAt] = length
    if (length > SHORT_TEXT_BYTES) this.#used = lengthAt
    return length <= SHORT_TEXT_BYTES
  }

  /** Writes the rest of a text. */
  #unescapeFrom(start: number): void {
    const end = closingQuote(this.#json, start, this.#json.length)
    this.#used = putUnescaped(this.#view, this.#used, viewOf(this.#json), start, end)
    this.#next = end + 1
  }

  /** @returns its type */
  #number(): number {
    const value = this.#readNumber()
    const type = typeOfNumber(value)
    if (type === TYPES.integer) this.#view.setInt32(this.#used, value)
    else if (type === TYPES.long) this.#long(value)
    else this.#view.setFloat64(this.#used, value)
    this.#used += type === TYPES.integer ? 4 : 8
    return type
  }

  /** @returns whether the number fits into a property of this size; if not, nothing is written */
  #integer(size: 1 | 8): boolean {
    const value = this.#readNumber()
    if (size === 1 ? (value & 255) !== value : !Number.isSafeInteger(value)) return false
    if (size === 1) this.#bytes[this.#used] = value
    else this.#long(value)
    this.#used += size
    return true
  }

  #long(value: number): void {
    this.#view.setInt32(this.#used, Math.floor(value / 2 ** 32))
    this.#view.setUint32(this.#used + 4, value >>> 0)
  }

  #readNumber(): number {
    const json = this.#json
    const start = this.#next
    let next = start
    let whole = 0
    for (; json[next]! >= 0x30 && json[next]! <= 0x39; next++) whole = 10 * whole + (json[next]! - 0x30)
    const digitsEnd = next
    while (json[next]! > 0x20 && json[next] !== COMMA && json[next] !== CLOSE_LIST && json[next] !== CLOSE_MAP) next++
    this.#next = next
    return next === digitsEnd && next - start <= EXACT_DIGITS ? whole : Number(json.toString('latin1', start, next))
  }
}

const beginsNumber = (byte: number): boolean => byte === MINUS || (byte >= 0x30 && byte <= 0x39)

export const PROPERTY_NAMES: readonly string[] = PROPERTIES.map(({ name }) => name)
const NAMES = memberNames(PROPERTY_NAMES)

/**
 * Writes the members of an object that are named like properties.
 * @param members their first names must be `PROPERTY_NAMES`
 */
export const writeJsonProperties = (members: JsonMembers): Buffer => new FieldWriter(members.json).properties(members)

export const writePlainProperties = (plain: Data): Buffer =>
  writeJsonProperties(new JsonMembers(Buffer.from(JSON.stringify(plain)), NAMES))

export const propertiesOf = (plain: Data): Properties => splitProperties(writePlainProperties(plain))

export function fieldOf(value: unknown): Field {
  return readList(new FieldWriter(Buffer.from(JSON.stringify([value]))).list().subarray(4))[0]!
}
