/** Decodes a message without its payloads, and then puts them back in the form that the caller wants. */
import { copy, viewOf } from '../bytes.ts'
import { LIMITS } from '../limits.ts'
import type { Layout, PayloadField } from '../payload/fields.ts'
import {
  asBuffer,
  contentAt,
  endOfValue,
  fieldAt,
  isArrayType,
  isBytesType,
  isKey,
  isMapType,
  isText,
  isTextType,
  NIL,
  sizeAt,
} from './values.ts'

/** Reads the payload `bytes[start, end)`. @returns KEEP to leave it to the decoder */
export type ReadPayload = (bytes: Buffer, start: number, end: number) => unknown
export const KEEP = Symbol('keep')

type Path = (string | number)[]
type Cut = { start: number; end: number; path: Path; value: unknown }
type Search = { bytes: Buffer; read: ReadPayload; path: Path; cuts: Cut[] }

/** Each place has one of these names, and a search for them is much faster than a walk. */
const NAMES = [Buffer.from('payload'), Buffer.from('result'), Buffer.from('value')]

export const mayHavePayloads = (bytes: Buffer): boolean => NAMES.some((name) => bytes.includes(name))

/** @param decode gets the message with nil for each payload, and refuses it if it is malformed */
export function decodeAround(
  message: Uint8Array,
  layout: Layout,
  read: ReadPayload,
  decode: (bytes: Uint8Array) => unknown,
): unknown {
  const bytes = asBuffer(message)
  if (bytes.length > LIMITS.frameBytes || !mayHavePayloads(bytes)) return decode(message)
  const search: Search = { bytes, read, path: [], cuts: [] }
  const inOne = (at: number): number => inMap(search, at, placesFor(bytes, at, layout))
  const end = isArrayType(bytes[0]!) ? inList(search, 0, inOne) : inOne(0)
  if (end !== bytes.length || search.cuts.length === 0) return decode(message)
  const value = decode(without(bytes, search.cuts))
  for (const cut of search.cuts) putBack(value, cut)
  return value
}

const NOWHERE: readonly PayloadField[] = []

function placesFor(bytes: Buffer, start: number, { by, kinds }: Layout): readonly PayloadField[] {
  const at = fieldAt(bytes, start, by)
  if (at === -1 || !(isTextType(bytes[at]!) || isBytesType(bytes[at]!))) return NOWHERE
  const text = contentAt(bytes, at)
  const end = text + sizeAt(bytes, at)
  for (const { kind, places } of kinds) if (isText(bytes, text, end, kind)) return places
  return NOWHERE
}

/** This function and the next two return where the value ends, or -1 if it is incomplete. */
function inList({ bytes, path }: Search, start: number, inElement: (at: number) => number): number {
  const count = sizeAt(bytes, start)
  let at = contentAt(bytes, start)
  for (let index = 0; index < count && at >= 0; index++) {
    path.push(index)
    at = inElement(at)
    path.pop()
  }
  return at
}

function inMap(search: Search, start: number, places: readonly PayloadField[]): number {
  const { bytes } = search
  if (places.length === 0 || !isMapType(bytes[start]!)) return endOfValue(bytes, start)
  let at = contentAt(bytes, start)
  for (let left = sizeAt(bytes, start); left > 0 && at >= 0; left--) {
    const valueAt = endOfValue(bytes, at)
    if (valueAt < 0) return -1
    let found: PayloadField | null = null
    for (let i = 0; i < places.length; i++) if (isKey(bytes, at, valueAt, places[i]!.name)) found = places[i]!
    at = found === null ? endOfValue(bytes, valueAt) : inPlace(search, valueAt, found)
  }
  return at
}

function inPlace(search: Search, start: number, { name, inner, isList }: PayloadField): number {
  const { bytes, path } = search
  let end: number
  path.push(name)
  if (inner === null) {
    end = endOfValue(bytes, start)
    const value = end < 0 ? KEEP : search.read(bytes, start, end)
    if (value !== KEEP) search.cuts.push({ start, end, path: path.slice(), value })
  } else if (!isList) end = inMap(search, start, inner)
  else if (isArrayType(bytes[start]!)) end = inList(search, start, (at) => inMap(search, at, inner))
  else end = endOfValue(bytes, start)
  path.pop()
  return end
}

function without(bytes: Buffer, cuts: readonly Cut[]): Buffer {
  const rest = Buffer.allocUnsafe(cuts.reduce((length, { start, end }) => length - (end - start) + 1, bytes.length))
  const [from, to] = [viewOf(bytes), viewOf(rest)]
  let used = copy(to, 0, from, 0, cuts[0]!.start)
  for (let i = 0; i < cuts.length; i++) {
    rest[used] = NIL
    used = copy(to, used + 1, from, cuts[i]!.end, cuts[i + 1]?.start ?? bytes.length)
  }
  return rest
}

/** If a key on the path occurs twice, the last one counts, as for the decoder. So the place may be gone. */
function putBack(message: unknown, { path, value }: Cut): void {
  let parent = message as Record<string, unknown> | null | undefined
  for (let i = 0; i < path.length - 1; i++) parent = parent?.[path[i]!] as typeof parent
  const name = path[path.length - 1]!
  if (parent?.[name] !== undefined) parent[name] = value
}
