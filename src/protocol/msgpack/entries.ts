/** Finds the parts of a MessagePack document without decoding them, so that they can be passed on unchanged. */
import { isAt } from './carried.ts'
import { encode } from './codec.ts'
import { contentAt, endOfValue, isArrayType, isBytesType, isMapType, isTextType, sizeAt } from './values.ts'

const SERVICE = Buffer.from('\xa7service', 'latin1')

export const isArray = (value: Buffer): boolean => isArrayType(value[0]!)
export const isMapValue = (value: Buffer): boolean => isMapType(value[0]!)

/** The text at a place, also if it is sent as bytes; null for any other value. */
function textAt(body: Buffer, at: number): string | null {
  if (!isTextType(body[at]!) && !isBytesType(body[at]!)) return null
  const start = contentAt(body, at)
  return body.toString('utf8', start, start + sizeAt(body, at))
}

/** The service of the envelope at a place, or null. The body may be malformed. */
export function serviceAt(body: Buffer, start: number): string | null {
  if (!isMapType(body[start]!)) return null
  let at = contentAt(body, start)
  for (let left = sizeAt(body, start); left > 0; left--) {
    if (isAt(body, at, SERVICE)) return textAt(body, at + SERVICE.length)
    const value = endOfValue(body, at)
    if (value === -1) return null
    if (textAt(body, at) === 'service') return textAt(body, value)
    at = endOfValue(body, value)
    if (at === -1) return null
  }
  return null
}

/** Whether any envelope of a batch is for a service that `isWanted`. The body may be malformed. */
export function hasService(batch: Buffer, isWanted: (service: string | null) => boolean): boolean {
  for (let at = contentAt(batch, 0); at !== -1 && at < batch.length; at = endOfValue(batch, at))
    if (isWanted(serviceAt(batch, at))) return true
  return false
}

/** The elements of a valid array, or the keys and values of a valid map, in turn. */
export function partsOf(value: Buffer): Buffer[] {
  const parts: Buffer[] = []
  for (let at = contentAt(value, 0); at < value.length; ) {
    const end = endOfValue(value, at)
    parts.push(value.subarray(at, end))
    at = end
  }
  return parts
}

/** An entry of a map. `name` is null if the key is not text. */
export type Entry = { name: string | null; key: Buffer; value: Buffer }

/** The entries of a valid map; none for any other value. */
export function entriesOf(map: Buffer | undefined): Entry[] {
  const parts = map !== undefined && isMapValue(map) ? partsOf(map) : []
  return parts.flatMap((key, index) => (index % 2 === 1 ? [] : { name: textAt(key, 0), key, value: parts[index + 1]! }))
}

/** A value of a valid map. If its key is repeated, the last one counts, as it does for the decoder. */
export const fieldOf = (map: Buffer | undefined, name: string): Buffer | undefined =>
  entriesOf(map).findLast((entry) => entry.name === name)?.value

export const entry = (name: string, value: Buffer): Entry => ({ name, key: encode(name), value })

export const mapOf = (entries: readonly Entry[]): Buffer =>
  Buffer.concat([header(0x80, 0xde, entries.length), ...entries.flatMap(({ key, value }) => [key, value])])

export const arrayOf = (elements: readonly Buffer[]): Buffer =>
  Buffer.concat([header(0x90, 0xdc, elements.length), ...elements])

/** A copy of a valid map with further entries at its end. */
export function extended(map: Buffer, more: Record<string, unknown>): Buffer {
  const added = encode(more)
  const length = sizeAt(map, 0) + sizeAt(added, 0)
  return Buffer.concat([
    header(0x80, 0xde, length),
    map.subarray(contentAt(map, 0)),
    added.subarray(contentAt(added, 0)),
  ])
}

/** @param short the type for up to 15 @param long the type for 16 bits, which the one for 32 bits follows */
function header(short: number, long: number, length: number): Buffer {
  if (length < 16) return Buffer.of(short | length)
  const width = length < 0x10000 ? 2 : 4
  const bytes = Buffer.alloc(1 + width, width === 2 ? long : long + 1)
  bytes.writeUIntBE(length, 1, width)
  return bytes
}
