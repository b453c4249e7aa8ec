/**
 * Makes the messages for the subscribers of a *raw batch*: a client's message with many publications, which the server
 * handles as bytes for speed. For each request, `raw.spans` has a row with the offsets of its id and text in
 * `raw.body`, and the index of its *head*, the other fields, which many requests share. `encodeRawPublications` writes
 * MessagePack by copying these bytes. `noticeAt` makes an ordinary object of one publication, for code that needs one.
 */

import { copy, type Fixed, fixed, put, viewOf } from '../../protocol/bytes.ts'
import { extend } from '../../protocol/envelope.ts'
import { scopedId } from '../../protocol/id-scope.ts'
import { WIDE } from '../../protocol/msgpack/carried.ts'
import { encode } from '../../protocol/msgpack/codec.ts'
import { ARRAY, TEXT, writeHeader, writeInteger } from '../../protocol/msgpack/headers.ts'
import type { Notice, RawNotice } from '../types.ts'
import { HEAD, ID_END, ID_START, idAt, SPAN, TEXT_END, TEXT_START, textAt } from './batch.ts'

/** One event of a raw batch. */
export function noticeAt({ raw, scope, bodies, seq, clock, time }: RawNotice, index: number): Notice {
  const { service, spans } = raw
  const body = extend(bodies[spans[index * SPAN + HEAD]!]!, { [service.verbatim!]: textAt(raw, index) })
  return { service, body, id: scopedId(scope, idAt(raw, index)), seq: seq + index, time, clock: clock + index }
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
/** The maximum bytes of two numbers, the headers of two texts, and the key `id`. */
const VALUE_BYTES = 9 + 9 + 5 + 2 + 3
const ID_KEY = encode('id')
const ARRAY_HEADER = 3

/**
 * Encodes publications. Each message ends with a placeholder for the time `sent`, which is filled in later.
 * @param limits the most publications and bytes in one message. Several are sent as an array, and one as a bare map.
 */
export function encodeRawPublications(
  { raw, scope, bodies, origin, seq, clock, time }: RawNotice,
  indexes: readonly number[],
  limits: { maps: number; bytes: number },
): Buffer[] {
  const { spans, service } = raw
  const from = viewOf(raw.body)
  // For each head, the encoded publication up to its text, which is its last value. The `subarray` calls cut off the
  // one-byte map header or a one-byte placeholder value, so that the pieces can be joined into one map.
  const starts: Fixed[] = []
  const startOf = (head: number): Fixed =>
    (starts[head] ??= fixed(encode(service.publication!.map(bodies[head]!)).subarray(0, -1)))
  const beforeClock = fixed(
    encode({ ...(scope !== undefined && { id_scope: scope }), timestamp: time, clock: 0 }).subarray(1, -1),
  )
  const beforeSeq = fixed(encode({ origin, seq: 0 }).subarray(1, -1))
  const maxBytesOf = (row: number): number =>
    startOf(spans[row + HEAD]!).length +
    (spans[row + TEXT_END]! - spans[row + TEXT_START]! + spans[row + ID_END]! - spans[row + ID_START]!) +
    (beforeClock.length + beforeSeq.length + VALUE_BYTES)

  const encodePiece = (piece: readonly number[], capacity: number): Buffer => {
    const body = Buffer.allocUnsafe(capacity)
    const to = viewOf(body)
    const putText = (at: number, start: number, end: number): number =>
      copy(to, writeHeader(body, at, TEXT, end - start), from, start, end)
    let at = piece.length === 1 ? 0 : writeHeader(body, 0, ARRAY, piece.length)
    let map = at
    for (const index of piece) {
      const row = index * SPAN
      map = at
      at = put(to, at, startOf(spans[row + HEAD]!))
      // The map's first byte contains its number of entries, which must include those that are appended below.
      body[map]! += LATER_ENTRIES + (scope === undefined ? 0 : 1)
      at = putText(at, spans[row + TEXT_START]!, spans[row + TEXT_END]!)
      at = writeInteger(body, put(to, at, beforeClock), clock + index)
      at = writeInteger(body, put(to, at, beforeSeq), seq + index)
      for (let i = 0; i < ID_KEY.length; i++) body[at++] = ID_KEY[i]!
      at = putText(at, spans[row + ID_START]!, spans[row + ID_END]!)
    }
    // Only the last map of a message gets the entry `sent`.
    body[map]!++
    return body.subarray(0, put(to, at, SENT))
  }

  const messages: Buffer[] = []
  for (let first = 0, next = 0; first < indexes.length; first = next) {
    let capacity = ARRAY_HEADER + SENT.length + maxBytesOf(indexes[next++]! * SPAN)
    for (; next < indexes.length && next - first < limits.maps; next++) {
      const nextBytes = maxBytesOf(indexes[next]! * SPAN)
      if (capacity + nextBytes > limits.bytes) break
      capacity += nextBytes
    }
    messages.push(encodePiece(indexes.slice(first, next), capacity))
  }
  return messages
}
