/**
 * Writes JSON as properties and fields, straight from its bytes, with the types that the Python clients choose.
 * to-json.ts is the way back. All JSON that is read here must be valid.
 */
import { closingQuote, viewOf } from '../../../protocol/bytes.ts'
import type { Data } from '../../../protocol/envelope.ts'
import { putUnescaped } from '../../../protocol/json-text.ts'
import { JsonMembers, memberNames } from '../../../protocol/payload/json-members.ts'
import { FLAGS_BYTES, PROPERTIES, type Properties, splitProperties } from './properties.ts'
import { Cursor, type Field, TYPES } from './tables.ts'
import { typeOfNumber } from './to-json.ts'

const [QUOTE, COMMA, MINUS, COLON, BACKSLASH] = [0x22, 0x2c, 0x2d, 0x3a, 0x5c]
const [OPEN_LIST, CLOSE_LIST, OPEN_MAP, CLOSE_MAP] = [0x5b, 0x5d, 0x7b, 0x7d]
const SCRATCH = Buffer.allocUnsafeSlow(64 * 1024)
const SCRATCH_VIEW = viewOf(SCRATCH)
/** The most bytes of a field for one byte of JSON: `0,` takes five. */
const GROWTH = 3
const SPARE_BYTES = 16
const SHORT_TEXT_BYTES = 255
/** Up to this many digits, a double represents an integer exactly. */
const EXACT_DIGITS = 15

/** All writers share their memory, so each must finish before the next one begins. */
class FieldWriter {
  readonly #json: Buffer
  /** What is read next. */
  #next = 0
  #bytes: Buffer = SCRATCH
  #view = SCRATCH_VIEW
  #used = 0

  constructor(json: Buffer) {
    this.#json = json
    const room = GROWTH * json.length + SPARE_BYTES
    if (room <= SCRATCH.length) return
    this.#bytes = Buffer.allocUnsafeSlow(room)
    this.#view = viewOf(this.#bytes)
  }

  /** @returns bytes that belong to the caller */
  finish(): Buffer {
    const bytes = Buffer.allocUnsafe(this.#used)
    this.#bytes.copy(bytes, 0, 0, this.#used)
    return bytes
  }

  /** A value that does not fit its property is left out. */
  properties(members: JsonMembers): void {
    let flags = 0
    this.#used = FLAGS_BYTES
    for (let index = 0; index < PROPERTIES.length; index++) {
      const { kind, flag } = PROPERTIES[index]!
      this.#next = members.starts[index]!
      if (this.#next === -1) continue
      const first = this.#json[this.#next]!
      if (kind === 'text' && first === QUOTE) flags |= this.#text(1) ? flag : 0
      else if (kind === 'table' && first === OPEN_MAP) {
        this.#fields(true)
        flags |= flag
      } else if (typeof kind === 'number' && beginsNumber(first)) flags |= this.#integer(kind) ? flag : 0
    }
    this.#view.setUint16(0, flags)
  }

  field(): void {
    const first = this.#json[this.#next]!
    const typeAt = this.#used++
    let type: number
    if (first === QUOTE) {
      type = TYPES.text
      this.#text(4)
    } else if (first === OPEN_MAP || first === OPEN_LIST) {
      type = first === OPEN_MAP ? TYPES.table : TYPES.list
      this.#fields(first === OPEN_MAP)
    } else if (first === 0x6e) {
      type = TYPES.void
      this.#next += 'null'.length
    } else if (beginsNumber(first)) type = this.#number()
    else {
      type = TYPES.boolean
      this.#bytes[this.#used++] = Number(first === 0x74)
      this.#next += first === 0x74 ? 'true'.length : 'false'.length
    }
    this.#bytes[typeAt] = type
  }

  /** Writes a table or a list after its length. A field whose name is too long is left out. */
  #fields(haveNames: boolean): void {
    const json = this.#json
    const lengthAt = this.#used
    this.#used += 4
    this.#next++
    for (;;) {
      while (json[this.#next]! <= 0x20 || json[this.#next] === COMMA) this.#next++
      if (json[this.#next] === (haveNames ? CLOSE_MAP : CLOSE_LIST)) break
      if (this.#next >= json.length) throw new Error('the JSON of some headers is not valid')
      const before = this.#used
      const fits = !haveNames || this.#text(1)
      while (json[this.#next]! <= 0x20 || json[this.#next] === COLON) this.#next++
      this.field()
      if (!fits) this.#used = before
    }
    this.#next++
    this.#view.setUint32(lengthAt, this.#used - lengthAt - 4)
  }

  /** Writes a text after its length. @returns whether the length fits; if not, nothing is written */
  #text(lengthBytes: 1 | 4): boolean {
    const json = this.#json
    const bytes = this.#bytes
    const start = this.#used + lengthBytes
    let at = start
    let next = this.#next + 1
    while (next < json.length && json[next] !== QUOTE && json[next] !== BACKSLASH) bytes[at++] = json[next++]!
    if (json[next] === BACKSLASH) {
      const end = closingQuote(json, next, json.length)
      at = putUnescaped(this.#view, at, viewOf(json), next, end)
      next = end
    }
    this.#next = next + 1
    if (lengthBytes === 4) this.#view.setUint32(this.#used, at - start)
    else if (at - start <= SHORT_TEXT_BYTES) bytes[this.#used] = at - start
    else return false
    this.#used = at
    return true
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
export function writeJsonProperties(members: JsonMembers): Buffer {
  const writer = new FieldWriter(members.json)
  writer.properties(members)
  return writer.finish()
}

export const writePlainProperties = (plain: Data): Buffer =>
  writeJsonProperties(new JsonMembers(Buffer.from(JSON.stringify(plain)), NAMES))

export const propertiesOf = (plain: Data): Properties => splitProperties(writePlainProperties(plain))

export function fieldOf(value: unknown): Field {
  const writer = new FieldWriter(Buffer.from(JSON.stringify(value) ?? 'null'))
  writer.field()
  return new Cursor(writer.finish()).field()
}
