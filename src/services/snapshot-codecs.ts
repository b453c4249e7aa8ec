/**
 * The codecs with which snapshot.ts stores the fields of the replicated state. A codec turns a field into pieces of
 * about 64 KiB, and reads it back from them. A snapshot is written piece by piece while further events change the
 * state. So `encode` notes at once what the field contains, as cheaply as it can, and does the actual encoding when a
 * piece is asked for. Most pieces are JSON arrays of rows.
 */

import type { SpeltNames } from './look-alikes.ts'
import type { Names } from './names.ts'

export type Codec<T> = {
  /**
   * Notes at once whatever may change later. The pieces are made when they are asked for, and none is empty.
   * @param onRelease takes a function that is called when no more pieces are needed
   */
  encode(value: T, onRelease: (release: () => void) => void): Iterable<Uint8Array>
  /** @param empty the field of a new state, which may be filled and returned */
  read(pieces: readonly Buffer[], empty: T): T
}

/** A piece ends after this many characters or bytes. */
const PIECE_LENGTH = 1 << 16

/** Encodes `count` rows as pieces that are JSON arrays. @param row returns the JSON of the row at an index */
export function* encodeRows(count: number, row: (index: number) => string): Generator<Uint8Array> {
  for (let index = 0; index < count;) {
    let text = row(index++)
    while (index < count && text.length < PIECE_LENGTH) text += `,${row(index++)}`
    yield Buffer.from(`[${text}]`)
  }
}

export function readRows<Row>(pieces: readonly Buffer[], onRow: (row: Row) => void): void {
  for (const piece of pieces) for (const row of JSON.parse(piece.toString())) onRow(row)
}

/** A small value that JSON can represent. */
export const small = <T>(): Codec<T> => ({
  encode: (value) => [Buffer.from(JSON.stringify(value))],
  read: ([piece]) => JSON.parse(piece!.toString()),
})

/** Splits each long buffer into pieces and frees it, and joins the short buffers of each list into pieces. */
function* piecesOf(parts: readonly (Uint8Array | Uint8Array[])[]): Generator<Uint8Array> {
  for (const part of parts)
    if (!Array.isArray(part)) {
      for (let at = 0; at < part.length; at += PIECE_LENGTH) yield part.subarray(at, at + PIECE_LENGTH)
      // The next full collection may be minutes away, and a compaction needs the memory sooner.
      if (part.length > PIECE_LENGTH) (part.buffer as ArrayBuffer).transfer(0)
    } else
      for (let from = 0, to = 0; from < part.length; from = to) {
        let bytes = 0
        while (to < part.length && bytes < PIECE_LENGTH) bytes += part[to++]!.length
        if (bytes > 0) yield Buffer.concat(part.slice(from, to))
      }
}

/**
 * A value that has its own encoding. Each piece must be copied before the next is asked for.
 * @param encode must return bytes that later changes of the value do not affect; a part outside the nested lists must
 *   be a copy with a buffer of its own
 */
export const encoded = <T>(
  encode: (value: T) => (Uint8Array | Uint8Array[])[],
  read: (pieces: Buffer[]) => T,
): Codec<T> => ({
  encode(value) {
    const parts = encode(value)
    return parts.some(({ length }) => length > 0) ? piecesOf(parts) : []
  },
  read,
})

/** A list whose items JSON can represent, and are replaced but never changed. */
export const list = <Item>(): Codec<Item[]> => ({
  encode: ([...items]) => encodeRows(items.length, (index) => JSON.stringify(items[index])),
  read: (pieces) => pieces.flatMap((piece) => JSON.parse(piece.toString())),
})

/** A map whose values JSON can represent, and are replaced but never changed. Only references to them are copied. */
export const map = <V>(): Codec<Map<string, V>> => ({
  encode(map) {
    const keys = [...map.keys()]
    const values = [...map.values()]
    return encodeRows(keys.length, (index) => JSON.stringify([keys[index], values[index]]))
  },
  read(pieces, map) {
    readRows<[string, V]>(pieces, ([key, value]) => map.set(key, value))
    return map
  },
})

/** A set of names only grows, so its present size is enough to encode its present content later. */
export const names: Codec<Names> = {
  encode: (names) => encodeRows(names.size, (index) => JSON.stringify(names.at(index))),
  read(pieces, names) {
    readRows<string>(pieces, (name) => names.push(name))
    return names
  },
}

/**
 * A set of names with its indexes of Unicode spellings and look-alikes. The indexes are stored too, because computing
 * them takes many times as long as reading them. The first piece has the length of each list.
 */
export const speltNames: Codec<SpeltNames> = {
  encode({ lists }) {
    const sizes = lists.map(({ size }) => size)
    return (function* () {
      yield Buffer.from(JSON.stringify(sizes))
      for (const [listIndex, list] of lists.entries())
        yield* encodeRows(sizes[listIndex]!, (index) => JSON.stringify(list.at(index)))
    })()
  },
  read([head, ...pieces], names) {
    const sizes: number[] = JSON.parse(head!.toString())
    const { lists } = names
    let listIndex = 0
    readRows<string>(pieces, (text) => {
      // The rows of all lists follow each other, so move on when a list has its stored length.
      while (lists[listIndex]!.size === sizes[listIndex]) listIndex++
      lists[listIndex]!.push(text)
    })
    return names
  },
}
