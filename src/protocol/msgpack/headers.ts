/**
 * Writes the headers of MessagePack values, and numbers, each in its shortest form. values.ts reads them. The caller
 * makes sure that there is room. Each function returns where its bytes end.
 */
import { FLOAT64, INT64, UINT64 } from './values.ts'

/**
 * The types of one kind of value. A size below `fixBelow` is a part of the type `fix`. `wide` is the type for a size of
 * 16 bits; the type for 32 bits follows it, and the one for 8 bits, if the family has it, precedes it.
 */
type Family = { fix: number; fixBelow: number; has8: boolean; wide: number }

export const ARRAY: Family = { fix: 0x90, fixBelow: 16, has8: false, wide: 0xdc }
export const MAP: Family = { fix: 0x80, fixBelow: 16, has8: false, wide: 0xde }
export const TEXT: Family = { fix: 0xa0, fixBelow: 32, has8: true, wide: 0xda }
export const BYTES: Family = { fix: 0, fixBelow: 0, has8: true, wide: 0xc5 }
const UNSIGNED: Family = { fix: 0, fixBelow: 0x80, has8: true, wide: 0xcd }
const [INT8, INT16, INT32] = [0xd0, 0xd1, 0xd2]

export const headerBytes = ({ fixBelow, has8 }: Family, size: number): number =>
  size < fixBelow ? 1 : has8 && size < 0x100 ? 2 : size < 0x10000 ? 3 : 5

export function writeHeader(out: Buffer, at: number, family: Family, size: number): number {
  if (size >= family.fixBelow) return writeTypeAndSize(out, at, family, size)
  return write8(out, at, family.fix | size)
}

function writeTypeAndSize(out: Buffer, at: number, { has8, wide }: Family, size: number): number {
  if (size >= 0x10000) return write32(out, write8(out, at, wide + 1), size)
  if (size >= 0x100 || !has8) return write16(out, write8(out, at, wide), size)
  return write8(out, write8(out, at, wide - 1), size)
}

/**
 * Writes the header of a value whose size was not known beforehand. One byte was left for it at `at`, so the content,
 * which ends at `end`, is moved if the header is longer.
 */
export function insertHeader(out: Buffer, at: number, end: number, family: Family, size: number): number {
  const more = headerBytes(family, size) - 1
  if (more > 0) out.copyWithin(at + 1 + more, at + 1, end)
  writeHeader(out, at, family, size)
  return end + more
}

/** @param value a safe integer */
export function writeInteger(out: Buffer, at: number, value: number): number {
  if (value >= 2 ** 32 || value < -(2 ** 31)) {
    out[at] = value < 0 ? INT64 : UINT64
    return write32(out, write32(out, at + 1, Math.floor(value / 2 ** 32)), value)
  }
  if (value >= 0) return writeHeader(out, at, UNSIGNED, value)
  if (value >= -32) return write8(out, at, value)
  if (value >= -0x80) return write8(out, write8(out, at, INT8), value)
  if (value >= -0x8000) return write16(out, write8(out, at, INT16), value)
  return write32(out, write8(out, at, INT32), value)
}

export function writeFloat(out: Buffer, at: number, value: number): number {
  out[at] = FLOAT64
  return out.writeDoubleBE(value, at + 1)
}

/** This and the next two write the lowest bits of an integer. Buffer's own methods are slower, because they check. */
function write8(out: Buffer, at: number, value: number): number {
  out[at] = value
  return at + 1
}

const write16 = (out: Buffer, at: number, value: number): number => write8(out, write8(out, at, value >> 8), value)

function write32(out: Buffer, at: number, value: number): number {
  out[at] = value >> 24
  out[at + 1] = value >> 16
  out[at + 2] = value >> 8
  out[at + 3] = value
  return at + 4
}
