/** Finds some members of a JSON object in its bytes, in one pass and without making the object. */
import { closingQuote } from '../bytes.ts'

const [QUOTE, COMMA, COLON, BACKSLASH] = [0x22, 0x2c, 0x3a, 0x5c]
/** With the bit 0x20, a square bracket becomes a brace. */
const [OPEN, CLOSE] = [0x7b, 0x7d]

/** The names to look for. They are ASCII, and are not found if they are written with escapes. */
export type MemberNames = { list: readonly string[]; byName: Map<string, number>; byHash: Map<number, number> }

export function memberNames(list: readonly string[]): MemberNames {
  const hashOf = (name: string): number => [...name].reduce((hash, one) => (31 * hash + one.charCodeAt(0)) & HASH, 0)
  const byHash = new Map(list.map((name, index) => [hashOf(name), index]))
  if (byHash.size < list.length) throw new Error('two names of members have the same hash')
  return { list, byName: new Map(list.map((name, index) => [name, index])), byHash }
}

/** V8 needs no object for a number of these bits. */
const HASH = 2 ** 30 - 1

export class JsonMembers {
  readonly json: Buffer
  /** For each of the names, where its value begins, or -1. Of equal keys, the last one counts. */
  readonly starts: number[]
  readonly #ends: number[]
  readonly #names: MemberNames

  /** @param json one valid object */
  constructor(json: Buffer, names: MemberNames) {
    this.json = json
    this.#names = names
    this.starts = new Array(names.list.length).fill(-1)
    this.#ends = this.starts.slice()
    const { length } = json
    for (let at = 1; at < length;) {
      if (json[at++] !== QUOTE) continue
      const keyAt = at
      let hash = 0
      for (; at < length && json[at] !== QUOTE; at += json[at] === BACKSLASH ? 2 : 1)
        hash = (31 * hash + json[at]!) & HASH
      const index = names.byHash.get(hash) ?? -1
      const name = index === -1 ? '' : names.list[index]!
      let isKnown = index !== -1 && name.length === at - keyAt
      for (let i = 0; isKnown && i < name.length; i++) isKnown = json[keyAt + i] === name.charCodeAt(i)
      for (at++; json[at]! <= 0x20 || json[at] === COLON;) at++
      const start = at
      at = endOfValue(json, start)
      if (!isKnown) continue
      this.starts[index] = start
      this.#ends[index] = at
    }
  }

  has(name: string): boolean {
    return this.starts[this.#names.byName.get(name)!] !== -1
  }

  /** @returns undefined if there is no such member */
  get(name: string): unknown {
    const { json } = this
    const index = this.#names.byName.get(name)!
    const start = this.starts[index]!
    if (start === -1) return undefined
    const text = json.toString('utf8', start, this.#ends[index])
    return json[start] === QUOTE && !text.includes('\\') ? text.slice(1, -1) : JSON.parse(text)
  }
}

/** Where the comma or the brace is that follows the value at `start`; for a text, where it ends. */
function endOfValue(json: Buffer, start: number): number {
  const { length } = json
  if (json[start] === QUOTE) return closingQuote(json, start + 1, length) + 1
  let at = start
  for (let depth = 0; at < length; at++) {
    const byte = json[at]!
    if (byte === QUOTE) for (at++; at < length && json[at] !== QUOTE;) at += json[at] === BACKSLASH ? 2 : 1
    else if ((byte | 0x20) === OPEN) depth++
    else if ((byte | 0x20) === CLOSE ? depth-- === 0 : byte === COMMA && depth === 0) break
  }
  return at
}
