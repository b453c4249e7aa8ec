/** Finds the parts of a MessagePack document without decoding them, so that they can be passed on unchanged. */
import { Encoded, encode } from './codec.ts'
import { headerBytes, MAP, writeHeader } from './headers.ts'
import { contentAt, endOfValue, fieldAt, isArrayType, isMapType, sizeAt, textAt } from './values.ts'

export const isArray = (value: Buffer): boolean => isArrayType(value[0]!)
export const isMapValue = (value: Buffer): boolean => isMapType(value[0]!)

/** The service of the envelope at a place, or null. The body may be malformed. */
export function serviceAt(body: Buffer, start: number): string | null {
  const at = fieldAt(body, start, 'service')
  return at === -1 ? null : textAt(body, at)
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
  for (let at = contentAt(value, 0); at < value.length;) {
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

export function mapOf(entries: readonly Entry[]): Buffer {
  const header = Buffer.allocUnsafe(headerBytes(MAP, entries.length))
  writeHeader(header, 0, MAP, entries.length)
  return Buffer.concat([header, ...entries.flatMap(({ key, value }) => [key, value])])
}

export const arrayOf = (elements: readonly Buffer[]): Buffer => encode(elements.map((bytes) => new Encoded(bytes)))

/** A valid map with further entries at its end. Its bytes are not copied until a document is encoded. */
export function extended(map: Uint8Array, more: Record<string, unknown>): Encoded {
  const added = encode(more)
  const count = sizeAt(map, 0) + sizeAt(added, 0)
  const header = Buffer.allocUnsafe(headerBytes(MAP, count))
  writeHeader(header, 0, MAP, count)
  return new Encoded(header, map.subarray(contentAt(map, 0)), added.subarray(contentAt(added, 0)))
}
