/** How each kind of field of the state becomes pieces of bytes, and back. */

import type { SpeltNames } from './look-alikes.ts'
import type { Names } from './names.ts'

export type Codec<T> = {
  /**
   * Notes at once whatever may change later. The pieces are made when they are asked for, and none is empty.
   * @param onRelease takes a function that is called when no more pieces are needed
   */
  show(value: T, onRelease: (release: () => void) => void): Iterable<Uint8Array>
  /** @param empty the field of a new state, which may be filled and returned */
  read(pieces: readonly Buffer[], empty: T): T
}

/** A piece ends after this many characters or bytes. */
const PIECE = 1 << 16

/** Pieces that are JSON arrays. @param row the JSON of a row */
export function* showRows(count: number, row: (index: number) => string): Generator<Uint8Array> {
  for (let index = 0; index < count; ) {
    let text = row(index++)
    while (index < count && text.length < PIECE) text += `,${row(index++)}`
    yield Buffer.from(`[${text}]`)
  }
}

export function readRows<Row>(pieces: readonly Buffer[], take: (row: Row) => void): void {
  for (const piece of pieces) for (const row of JSON.parse(piece.toString())) take(row)
}

/** A small value that JSON can hold. */
export const small = <T>(): Codec<T> => ({
  show: (value) => [Buffer.from(JSON.stringify(value))],
  read: ([piece]) => JSON.parse(piece!.toString()),
})

/** Long parts are split, and the parts of a list are joined. */
function* piecesOf(parts: readonly (Uint8Array | Uint8Array[])[]): Generator<Uint8Array> {
  for (const part of parts)
    if (!Array.isArray(part)) for (let at = 0; at < part.length; at += PIECE) yield part.subarray(at, at + PIECE)
    else
      for (let from = 0, to = 0; from < part.length; from = to) {
        let bytes = 0
        while (to < part.length && bytes < PIECE) bytes += part[to++]!.length
        if (bytes > 0) yield Buffer.concat(part.slice(from, to))
      }
}

/** A value that has its own encoding. @param show makes a copy */
export const encoded = <T>(
  show: (value: T) => (Uint8Array | Uint8Array[])[],
  read: (pieces: Buffer[]) => T,
): Codec<T> => ({
  show(value) {
    const parts = show(value)
    return parts.some(({ length }) => length > 0) ? piecesOf(parts) : []
  },
  read,
})

/** A list whose items JSON can hold, and are replaced but never changed. */
export const list = <Item>(): Codec<Item[]> => ({
  show: ([...items]) => showRows(items.length, (index) => JSON.stringify(items[index])),
  read: (pieces) => pieces.flatMap((piece) => JSON.parse(piece.toString())),
})

/** A map whose values JSON can hold, and are replaced but never changed. Only references to them are copied. */
export const map = <V>(): Codec<Map<string, V>> => ({
  show(map) {
    const [keys, values] = [[...map.keys()], [...map.values()]]
    return showRows(keys.length, (index) => JSON.stringify([keys[index], values[index]]))
  },
  read(pieces, map) {
    readRows<[string, V]>(pieces, ([key, value]) => map.set(key, value))
    return map
  },
})

/** Names are only ever added, so their number says which ones there were. */
export const names: Codec<Names> = {
  show: (names) => showRows(names.size, (index) => JSON.stringify(names.at(index))),
  read(pieces, names) {
    readRows<string>(pieces, (name) => names.push(name))
    return names
  },
}

/** The spellings and looks are stored too, because finding them takes many times as long as reading them. */
export const speltNames: Codec<SpeltNames> = {
  show({ lists }) {
    const sizes = lists.map(({ size }) => size)
    return (function* () {
      yield Buffer.from(JSON.stringify(sizes))
      for (const [which, list] of lists.entries())
        yield* showRows(sizes[which]!, (index) => JSON.stringify(list.at(index)))
    })()
  },
  read([head, ...pieces], names) {
    const sizes: number[] = JSON.parse(head!.toString())
    const { lists } = names
    let which = 0
    readRows<string>(pieces, (text) => {
      while (lists[which]!.size === sizes[which]) which++
      lists[which]!.push(text)
    })
    return names
  },
}
