/** Finds some members of a JSON object in its bytes, in one pass and without making the object. */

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
  readonly #names: MemberNames

  /** @param json one valid object */
  constructor(json: Buffer, names: MemberNames) {
    this.json = json
    this.#names = names
    this.starts = new Array(names.list.length).fill(-1)
    const { length } = json
    for (let at = 1, depth = 0; at < length;) {
      const byte = json[at++]!
      if ((byte | 0x20) === OPEN) depth++
      else if ((byte | 0x20) === CLOSE) depth--
      if (byte !== QUOTE) continue
      const textAt = at
      let hash = 0
      for (; at < length && json[at] !== QUOTE; at += json[at] === BACKSLASH ? 2 : 1)
        if (depth === 0) hash = (31 * hash + json[at]!) & HASH
      const textLength = at++ - textAt
      while (json[at]! <= 0x20) at++
      if (depth !== 0 || json[at] !== COLON) continue
      const index = names.byHash.get(hash) ?? -1
      const name = index === -1 ? '' : names.list[index]!
      let isKnown = index !== -1 && name.length === textLength
      for (let i = 0; isKnown && i < name.length; i++) isKnown = json[textAt + i] === name.charCodeAt(i)
      for (at++; json[at]! <= 0x20;) at++
      if (isKnown) this.starts[index] = at
    }
  }

  has(name: string): boolean {
    return this.starts[this.#names.byName.get(name)!] !== -1
  }

  /** Whether it has this member, or one that comes later among the names. */
  hasAnyFrom(name: string): boolean {
    let index = this.#names.byName.get(name)!
    while (this.starts[index] === -1) index++
    return index < this.starts.length
  }

  /**
   * @param likely if the value is this text, no new string is made
   * @returns undefined if there is no such member
   */
  get(name: string, likely = ''): unknown {
    const { json } = this
    const start = this.starts[this.#names.byName.get(name)!]!
    if (start === -1) return undefined
    let end = start
    let isPlainText = json[start] === QUOTE
    for (let depth = 0; end < json.length; end++) {
      const byte = json[end]!
      if (byte === QUOTE)
        for (end++; end < json.length && json[end] !== QUOTE; end += json[end] === BACKSLASH ? 2 : 1)
          isPlainText &&= json[end] !== BACKSLASH
      else if ((byte | 0x20) === OPEN) depth++
      else if ((byte | 0x20) === CLOSE ? depth-- === 0 : byte === COMMA && depth === 0) break
      if (!isPlainText) continue
      let isLikely = likely.length === end - start - 1
      for (let i = 0; isLikely && i < likely.length; i++)
        isLikely = json[start + 1 + i] === likely.charCodeAt(i) && json[start + 1 + i]! < 0x80
      return isLikely ? likely : json.toString('utf8', start + 1, end)
    }
    return JSON.parse(json.toString('utf8', start, end))
  }
}
