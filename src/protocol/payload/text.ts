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
  for (const key in value) if (hasPayload((value as Record<string, unknown>)[key])) return true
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
    const value = nextToken(json, endOfJson(json, at))
    members.set(JSON.parse(valueAt(json, at)), value)
    at = nextToken(json, endOfJson(json, value))
  }
  return members
}

/** Where the value of a key begins in the object at `start`, or -1. Of equal keys, the last one counts. */
export function memberAt(json: string, start: number, name: string): number {
  let found = -1
  for (let at = nextToken(json, start + 1); json[at] === '"';) {
    const keyEnd = endOfJson(json, at)
    const key = json.slice(at + 1, keyEnd - 1)
    const value = nextToken(json, keyEnd)
    if (key === name || (key.includes('\\') && JSON.parse(`"${key}"`) === name)) found = value
    at = nextToken(json, endOfJson(json, value))
  }
  return found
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
  prefix = '',
): void {
  if (json[start] !== '{') return
  const map = value as Record<string, unknown>
  for (const { name, inner, isList } of places) {
    if (map[name] === undefined) continue
    const at = memberAt(json, start, name)
    if (inner === null) map[name] = read(valueAt(json, at), prefix + name)
    else if (!isList) restorePayloads(map[name], json, at, inner, read, prefix)
    else if (json[at] === '[')
      for (const [index, one] of elementsAt(json, at).entries())
        restorePayloads((map[name] as unknown[])[index], json, one, inner, read, `${prefix}${name}.${index}.`)
  }
}
