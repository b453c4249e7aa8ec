/** The publications of a raw batch: as bytes, or one by one for those who need them as objects. */

import { copy, type Fixed, fixed, put, viewOf } from '../../protocol/bytes.ts'
import { extend } from '../../protocol/envelope.ts'
import { WIDE } from '../../protocol/msgpack/carried.ts'
import { encode } from '../../protocol/msgpack/codec.ts'
import type { Notice, RawNotice } from '../types.ts'
import { HEAD, ID_END, ID_START, idAt, SPAN, TEXT_END, TEXT_START, textAt } from './batch.ts'

/** One event of a raw batch. */
export function noticeAt({ raw, bodies, seq, clock, time }: RawNotice, index: number): Notice {
  const { service, spans } = raw
  const body = extend(bodies[spans[index * SPAN + HEAD]!]!, { [service.verbatim!]: textAt(raw, index) })
  return { service, body, id: idAt(raw, index), seq: seq + index, time, clock: clock + index }
}

/** The indexes of the requests, by the topics that are wanted. */
export function byTopic({ raw, bodies }: RawNotice, isWanted: (topic: string) => boolean): Map<string, number[]> {
  const topics = new Map<string, number[]>()
  const lists = bodies.map((body) => {
    const topic = raw.service.publication?.topic(body)
    if (topic === undefined || !isWanted(topic)) return null
    return topics.get(topic) ?? topics.set(topic, []).get(topic)!
  })
  if (topics.size > 0) for (let i = 0; i < raw.count; i++) lists[raw.spans[i * SPAN + HEAD]!]?.push(i)
  return topics
}

const SENT = fixed(encode({ sent: WIDE }).subarray(1))
/** The entries after the text: timestamp, clock, origin, seq and id. */
const LATER_ENTRIES = 5
/** The most bytes of two numbers, the headers of two texts, and the key `id`. */
const VALUE_BYTES = 9 + 9 + 5 + 2 + 3
const ID_KEY = encode('id')
const ARRAY_HEADER = 3

/**
 * Encodes publications. Each message ends with the placeholder for `sent` (protocol/msgpack/carried.ts).
 * @param most the limits of an array; a message with one publication is no array
 */
export function encodeRawPublications(
  { raw, bodies, origin, seq, clock, time }: RawNotice,
  indexes: readonly number[],
  most: { maps: number; bytes: number },
): Buffer[] {
  const { spans, service } = raw
  const from = viewOf(raw.body)
  // A map up to its text, which is its last value.
  const starts: Fixed[] = []
  const startOf = (head: number): Fixed =>
    (starts[head] ??= fixed(encode(service.publication!.map(bodies[head]!)).subarray(0, -1)))
  const beforeClock = fixed(encode({ timestamp: time, clock: 0 }).subarray(1, -1))
  const beforeSeq = fixed(encode({ origin, seq: 0 }).subarray(1, -1))
  const roomOf = (row: number): number =>
    startOf(spans[row + HEAD]!).length +
    (spans[row + TEXT_END]! - spans[row + TEXT_START]! + spans[row + ID_END]! - spans[row + ID_START]!) +
    (beforeClock.length + beforeSeq.length + VALUE_BYTES)

  const encodePiece = (piece: readonly number[], room: number): Buffer => {
    const body = Buffer.allocUnsafe(room)
    const to = viewOf(body)
    let at = piece.length === 1 ? 0 : putArrayHeader(to, piece.length)
    let map = at
    for (const index of piece) {
      const row = index * SPAN
      map = at
      at = put(to, at, startOf(spans[row + HEAD]!))
      body[map]! += LATER_ENTRIES
      at = putBytesAsText(to, at, from, spans[row + TEXT_START]!, spans[row + TEXT_END]!)
      at = putCount(to, put(to, at, beforeClock), clock + index)
      at = putCount(to, put(to, at, beforeSeq), seq + index)
      for (let i = 0; i < ID_KEY.length; i++) body[at++] = ID_KEY[i]!
      at = putBytesAsText(to, at, from, spans[row + ID_START]!, spans[row + ID_END]!)
    }
    body[map]!++
    return body.subarray(0, put(to, at, SENT))
  }

  const messages: Buffer[] = []
  for (let first = 0, next = 0; first < indexes.length; first = next) {
    let room = ARRAY_HEADER + SENT.length + roomOf(indexes[next++]! * SPAN)
    for (; next < indexes.length && next - first < most.maps; next++) {
      const more = roomOf(indexes[next]! * SPAN)
      if (room + more > most.bytes) break
      room += more
    }
    messages.push(encodePiece(indexes.slice(first, next), room))
  }
  return messages
}

/** Writes a type byte and a number of 1, 2 or 4 bytes. The types for 2 and 4 bytes follow the one for 1. */
function putSized(to: DataView, at: number, type: number, size: number): number {
  to.setUint8(at, size < 0x100 ? type : size < 0x10000 ? type + 1 : type + 2)
  if (size < 0x100) to.setUint8(at + 1, size)
  else if (size < 0x10000) to.setUint16(at + 1, size)
  else to.setUint32(at + 1, size)
  return at + (size < 0x100 ? 2 : size < 0x10000 ? 3 : 5)
}

function putByte(to: DataView, at: number, byte: number): number {
  to.setUint8(at, byte)
  return at + 1
}

function putArrayHeader(to: DataView, length: number): number {
  if (length < 16) return putByte(to, 0, 0x90 | length)
  to.setUint16(putByte(to, 0, 0xdc), length)
  return ARRAY_HEADER
}

function putCount(to: DataView, at: number, count: number): number {
  if (count < 0x80) return putByte(to, at, count)
  if (count < 2 ** 32) return putSized(to, at, 0xcc, count)
  to.setUint32(putByte(to, at, 0xcf), count / 2 ** 32)
  to.setUint32(at + 5, count >>> 0)
  return at + 9
}

function putBytesAsText(to: DataView, at: number, from: DataView, start: number, end: number): number {
  const length = end - start
  return copy(to, length < 32 ? putByte(to, at, 0xa0 | length) : putSized(to, at, 0xd9, length), from, start, end)
}
