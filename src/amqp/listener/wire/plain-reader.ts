/**
 * Turns checked fields into *plain* values, those that JSON has. The same pass finds out whether they are *exact*:
 * whether plain-writer.ts makes the same bytes of them again. So the two files must agree on the type of each value.
 */
import { isUtf8 } from 'node:buffer'
import type { Data } from '../../../protocol/envelope.ts'
import { contentOfField, endOfField, type Field } from './tables.ts'

const NO_BYTES = Buffer.alloc(0)

export class PlainReader {
  /** Whether all values so far are exact. */
  isExact = true
  #bytes: Buffer = NO_BYTES
  /** All bytes as one string. A slice of it costs far less than a call of Node for each name and text. */
  #latin1: string | null = null

  read(type: string, bytes: Buffer): unknown {
    this.#bytes = bytes
    this.#latin1 = null
    return this.#value(type, 0, bytes.length)
  }

  #value(type: string, start: number, end: number): unknown {
    const bytes = this.#bytes
    switch (type) {
      case 'S':
        return this.#text(start, end)
      case 'V':
        return null
      case 'I':
        return bytes.readInt32BE(start)
      case 'F':
        return this.#table(start, end)
      case 'A':
        return this.#list(start, end)
      case 't':
        this.isExact &&= bytes[start]! <= 1
        return bytes[start] !== 0
      case 'l': {
        const long = longAt(bytes, start)
        const needsLong = (long | 0) !== long
        this.isExact &&= needsLong && Number.isSafeInteger(long)
        return long
      }
      case 'd': {
        const float = bytes.readDoubleBE(start)
        this.isExact &&= Number.isFinite(float) && !Number.isSafeInteger(float)
        return plainFloat(float)
      }
      default:
        this.isExact = false
        return inexactValue(type, bytes, start, end)
    }
  }

  #field(at: number, end: number): unknown {
    return this.#value(String.fromCharCode(this.#bytes[at]!), contentOfField(this.#bytes, at), end)
  }

  #text(start: number, end: number): string {
    const bytes = this.#bytes
    let bits = 0
    for (let at = start; at < end; at++) bits |= bytes[at]!
    const isAscii = bits < 0x80
    if (isAscii) {
      this.#latin1 ??= bytes.toString('latin1')
      return this.#latin1.slice(start, end)
    }
    this.isExact &&= isUtf8(bytes.subarray(start, end))
    return bytes.toString('utf8', start, end)
  }

  #list(start: number, end: number): unknown[] {
    const list: unknown[] = []
    for (let at = start; at < end;) {
      const next = endOfField(this.#bytes, at, end)
      list.push(this.#field(at, next))
      at = next
    }
    return list
  }

  #table(start: number, end: number): Data {
    const table: Data = {}
    const names: string[] = []
    for (let at = start; at < end;) {
      const fieldAt = at + 1 + this.#bytes[at]!
      const name = this.#text(at + 1, fieldAt)
      at = endOfField(this.#bytes, fieldAt, end)
      names.push(name)
      // MessagePack's decoder would rename the key that is left out.
      if (name !== '__proto__') table[name] = this.#field(fieldAt, at)
    }
    this.isExact &&= hasKeysInOrder(table, names)
    return table
  }
}

/** An object has a repeated name only once, and puts names such as `1` first. */
function hasKeysInOrder(table: Data, names: readonly string[]): boolean {
  const keys = Object.keys(table)
  return names.every((name, index) => name === keys[index])
}

/** A signed integer of 64 bits, which is rounded beyond 2^53. */
export const longAt = (bytes: Buffer, at: number): number =>
  bytes.readInt32BE(at) * 2 ** 32 + bytes.readUInt32BE(at + 4)

/** The addition turns -0 into 0. */
const plainFloat = (float: number): number | string => (Number.isFinite(float) ? float + 0 : String(float))

/** The value of a type that the writer never chooses. */
function inexactValue(type: string, bytes: Buffer, start: number, end: number): unknown {
  if (type === 'x') return bytes.toString('base64', start, end)
  if (type === 'D') return bytes.readUInt32BE(start + 1) / 10 ** bytes[start]!
  if (type === 'f') return plainFloat(bytes.readFloatBE(start))
  if (type === 'L' || type === 'T') return longAt(bytes, start)
  const isSigned = type === 'b' || type === 's'
  return isSigned ? bytes.readIntBE(start, end - start) : bytes.readUIntBE(start, end - start)
}

/** The value of a field as JSON has it, which may lose its type or some digits. */
export const plainOf = ({ type, bytes }: Field): unknown => new PlainReader().read(type, bytes)
