/** Reads and writes JSON that has payloads in it, and keeps their texts. All JSON that is read here must be valid. */
import { escapeJson } from '../escape.ts'
import type { PayloadField } from './fields.ts'
import { bytesOfPayload, Payload } from './payload.ts'

const QUOTE = 0x22
const BACKSLASH = 0x5c

const escaped = (value: unknown): string => escapeJson(JSON.stringify(value) ?? 'null')

/**
 * Like `JSON.stringify` for plain values, with each payload as its text.
 * @param other writes the parts without payloads; by default, they are escaped as lines are
 */
export function stringify(value: unknown, other: (value: unknown) => string = escaped): string {
  if (typeof value === 'string') return isPlain(value) ? `"${value}"` : other(value)
  if (other === escaped && Number.isSafeInteger(value)) return String(value)
  if (value instanceof Payload) return value.text
  if (!hasPayload(value)) return other(value)
  if (Array.isArray(value)) return `[${value.map((one) => stringify(one, other)).join(',')}]`
  let text = ''
  for (const key in value as object) {
    const inner = (value as Record<string, unknown>)[key]
    if (inner !== undefined) text += `${text === '' ? '{' : ','}${stringify(key, other)}:${stringify(inner, other)}`
  }
  return `${text}}`
}

/** The length of `stringify(body)` in UTF-8. It does not make a string of the body's own payload. */
export function bytesOfJson(body: Record<string, unknown>): number {
  if (!hasPayload(body)) return Buffer.byteLength(escaped(body))
  let bytes = 1
  for (const key in body) if (body[key] !== undefined) bytes += bytesOfValue(key) + bytesOfValue(body[key]) + 2
  return Math.max(bytes, '{}'.length)
}

function bytesOfValue(value: unknown): number {
  if (typeof value === 'string' && isPlain(value)) return value.length + 2
  if (typeof value === 'number') return stringify(value).length
  return value instanceof Payload ? bytesOfPayload(value) : Buffer.byteLength(stringify(value))
}

function isPlain(text: string): boolean {
  if (text.length > 32) return false
  for (let i = 0; i < text.length; i++) {
    const unit = text.charCodeAt(i)
    if (unit < 0x20 || unit > 0x7e || unit === QUOTE || unit === BACKSLASH) return false
  }
  return true
}

export function hasPayload(value: unknown): boolean {
  if (typeof value !== 'object' || value === null || ArrayBuffer.isView(value)) return false
  if (value instanceof Payload) return true
  if (Array.isArray(value)) return value.some(hasPayload)
  for (const key in value) {
    const inner = (value as Record<string, unknown>)[key]
    if (typeof inner === 'object' && hasPayload(inner)) return true
  }
  return false
}

/** The first position from `at` on that is not white space, a comma or a colon. */
export function nextToken(json: string, start: number): number {
  let at = start
  for (let unit = json.charCodeAt(at); unit <= 0x20 || unit === 0x2c || unit === 0x3a;) unit = json.charCodeAt(++at)
  return at
}

/** Where the value that begins at `start` ends. */
function endOfJson(json: string, start: number): number {
  let depth = 0
  let at = start
  while (at < json.length) {
    const unit = json.charCodeAt(at)
    if (depth === 0 && at > start && (unit <= 0x20 || unit === 0x2c || (unit | 0x20) === 0x7d)) break
    at++
    if (unit === QUOTE) {
      while (at < json.length && json.charCodeAt(at) !== QUOTE) at += json.charCodeAt(at) === BACKSLASH ? 2 : 1
      at++
    } else if ((unit | 0x20) === 0x7b) depth++
    else if ((unit | 0x20) === 0x7d) depth--
    else continue
    if (depth === 0) break
  }
  return at
}

export const valueAt = (json: string, start: number): string => json.slice(start, endOfJson(json, start))

/** Where each element of the array at `start` begins. */
export function elementsAt(json: string, start: number): number[] {
  const starts: number[] = []
  let at = nextToken(json, start + 1)
  for (; at < json.length && json[at] !== ']'; at = nextToken(json, endOfJson(json, at))) starts.push(at)
  return starts
}

/** As `memberAt`, for all keys in one pass. */
export function membersAt(json: string, start: number): Map<string, number> {
  const members = new Map<string, number>()
  for (let at = nextToken(json, start + 1); json[at] === '"';) {
    const keyEnd = endOfJson(json, at)
    const value = nextToken(json, keyEnd)
    members.set(keyAt(json, at, keyEnd), value)
    at = nextToken(json, endOfJson(json, value))
  }
  return members
}

/** The key whose text begins at `start` and ends at `end`. */
function keyAt(json: string, start: number, end: number): string {
  const key = json.slice(start + 1, end - 1)
  return key.includes('\\') ? JSON.parse(`"${key}"`) : key
}

/** Where the value of a key begins in the object at `start`, or -1. Of equal keys, the last one counts. */
export const memberAt = (json: string, start: number, name: string): number =>
  locateInMap(json, start, [{ name, inner: null, isList: false }]).inner[0]?.start ?? -1

/** A value in the text. `inner` has the value for each place of a map, or each element of a list. */
type Located = { start: number; end: number; inner: readonly (Located | undefined)[] }

const locateWhole = (json: string, start: number): Located => ({ start, end: endOfJson(json, start), inner: [] })

/** Finds all places in one pass, so that a long payload is read only once, however deep it lies. */
function locateInMap(json: string, start: number, places: readonly PayloadField[]): Located {
  if (json[start] !== '{') return locateWhole(json, start)
  const inner: Located[] = []
  let at = nextToken(json, start + 1)
  while (json[at] === '"') {
    const keyEnd = endOfJson(json, at)
    const key = keyAt(json, at, keyEnd)
    const index = places.findIndex(({ name }) => name === key)
    const value = nextToken(json, keyEnd)
    if (index !== -1) inner[index] = locateInPlace(json, value, places[index]!)
    at = nextToken(json, index === -1 ? endOfJson(json, value) : inner[index]!.end)
  }
  return { start, end: at + 1, inner }
}

function locateInPlace(json: string, start: number, { inner: places, isList }: PayloadField): Located {
  if (places === null || (isList && json[start] !== '[')) return locateWhole(json, start)
  if (!isList) return locateInMap(json, start, places)
  const inner: Located[] = []
  let at = nextToken(json, start + 1)
  for (; at < json.length && json[at] !== ']'; at = nextToken(json, inner.at(-1)!.end))
    inner.push(locateInMap(json, at, places))
  return { start, end: at + 1, inner }
}

/**
 * Replaces the payloads in a value that `JSON.parse` has made of the text at `start`.
 * @param read gets the JSON of a payload, and its place for a message, such as `done.0.result`
 */
export function restorePayloads(
  value: unknown,
  json: string,
  start: number,
  places: readonly PayloadField[],
  read: (json: string, field: string) => unknown,
): void {
  const restore = (holder: unknown, located: Located, own: readonly PayloadField[], prefix: string): void => {
    const map = holder as Record<string, unknown>
    own.forEach(({ name, inner, isList }, place) => {
      const found = located.inner[place]
      if (found === undefined || map[name] === undefined) return
      if (inner === null) map[name] = read(json.slice(found.start, found.end), prefix + name)
      else if (!isList) restore(map[name], found, inner, prefix)
      else
        for (const [index, one] of found.inner.entries())
          restore((map[name] as unknown[])[index], one!, inner, `${prefix}${name}.${index}.`)
    })
  }
  restore(value, locateInMap(json, start, places), places, '')
}
