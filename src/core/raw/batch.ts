/**
 * The first step of the fast path for publications. A *raw batch* is a client's MessagePack message with many requests
 * that differ mainly in their ids and texts. This file recognises one, and notes where each id and text lies, so that
 * they can be copied as bytes and never become objects. What remains of a request's `data` is its *head*; each
 * different head is decoded once. Anything unusual, and whatever `decode` would refuse, is no raw batch, and is handled
 * the ordinary way. The fast path raises the rate of the workload `publish` of `npm run bench` by about half.
 *
 * A *form* is the bytes with which every request for one service begins. A *shape* is the bytes of a request around its
 * text. Each request is first compared with the shape of the request before it, and parsed only if it differs. `after`
 * and `afterSame` return the offset after the expected bytes, or -1 if the bytes differ.
 */
import { isUtf8 } from 'node:buffer'
import { after, afterSame, type Fixed, fixed, plainUpTo, viewOf } from '../../protocol/bytes.ts'
import { type Data, readBody } from '../../protocol/envelope.ts'
import { LIMITS } from '../../protocol/limits.ts'
import { decode, encode } from '../../protocol/msgpack/codec.ts'
import {
  contentAt,
  endOfValue,
  isArrayType,
  isKey,
  isMapType,
  isTextType,
  sizeAt,
} from '../../protocol/msgpack/values.ts'
import type { Application, WriteService } from '../../protocol/service.ts'

/** All envelopes are `{service, id, data}` in this order, for one service that stores its text unchanged. */
export type RawBatch = {
  /** The name under which the service was called. */
  name: string
  service: WriteService<unknown>
  body: Buffer
  isArray: boolean
  count: number
  /** SPAN numbers for each request. */
  spans: Int32Array
  /** The different `data` of the requests, each with an empty text. They are not checked yet. */
  heads: Data[]
  /** The largest clock of the requests. */
  clock: number
}

/** The columns of a request's row in `spans`: offsets in the body, and an index of `heads`. SPAN is their number. */
export const START = 0
export const ID_START = 1
export const ID_END = 2
export const TEXT_START = 3
export const TEXT_END = 4
export const HEAD = 5
export const SPAN = 6

/** A batch with more heads gains too little. */
const MAX_HEADS = 64
/** Nor is the fast path worthwhile if requests have more fields than this, or more values in one field. */
const MAX_FIELDS = 15
const MAX_VALUES = 64
/** Brokers' ids begin with it, and clients may not use those. */
const TILDE = 0x7e
/** In MessagePack: the size of an array header with a 16-bit length, an empty text, and an array of one item. */
const MAX_ARRAY_HEADER_BYTES = 3
const EMPTY_TEXT = '\xa0'
const ARRAY_OF_ONE = '\x91'
const DATA = fixed(encode('data'))

/** How the envelopes for a service begin, up to the id, and the key of its text. */
type Form = { name: string; service: RawBatch['service']; start: Fixed; key: string }

/** @returns a function that reads a client's message as a raw batch, or returns null */
export function createRawReader({ services }: Application): (body: Buffer) => RawBatch | null {
  const forms: Form[] = []
  for (const [name, service] of services) {
    // A service qualifies only if it answers without waiting for the order, and stores a text (`verbatim`) unchanged.
    if (service.ack !== 'durable' || service.verbatim === undefined) continue
    // What follows the key `id` is left out: two nils, and the key `data` between them.
    const start = encode({ service: name, id: null, data: null }).subarray(0, -DATA.length - 2)
    forms.push({ name, service, start: fixed(start), key: service.verbatim })
  }
  return (body) => {
    if (body.length < 3 || body.length > LIMITS.frameBytes) return null
    const first = isArrayType(body[0]!) ? contentAt(body, 0) : 0
    const count = first > 0 ? sizeAt(body, 0) : 1
    // The reply repeats the array's header, which must not be the one of 32 bits that no other reply has.
    if (first > MAX_ARRAY_HEADER_BYTES || count === 0 || count > LIMITS.batchEnvelopes) return null
    const view = viewOf(body)
    const form = forms.find(({ start }) => after(view, first, start) > 0)
    if (form === undefined) return null
    const { name, service } = form
    const spans = new Int32Array(count * SPAN)
    const batch: RawBatch = { name, service, body, isArray: first > 0, count, spans, heads: [], clock: 0 }
    return readRequests(batch, form, view, first) === body.length ? batch : null
  }
}

/** The bytes of a request from the end of its id to its text, and from the end of its text to its own end. */
type Shape = { idEnd: number; textAt: number; textEnd: number; end: number; head: number }

/** @returns where the last request ends, or -1 */
function readRequests(batch: RawBatch, form: Form, view: DataView, first: number): number {
  const { body, spans } = batch
  const headIndexes = new Map<string, number>()
  let shape: Shape | null = null
  let at = first
  for (let row = 0; row < spans.length; row += SPAN) {
    spans[row + START] = at
    const idEnd = readText(body, after(view, at, form.start), spans, row + ID_START)
    if (idEnd < 0 || !isPlainId(view, spans[row + ID_START]!, idEnd)) return -1
    at = shape === null ? -1 : readAs(shape, body, view, idEnd, spans, row)
    if (at < 0) {
      shape = findShape(batch, form, view, idEnd, row, headIndexes)
      if (shape === null) return -1
      at = shape.end
    }
    spans[row + HEAD] = shape!.head
    if (!isText(body, view, spans[row + TEXT_START]!, spans[row + TEXT_END]!)) return -1
  }
  return at
}

/** Reads the rest of a request that is like an earlier one. @returns where it ends, or -1 */
function readAs(shape: Shape, body: Buffer, view: DataView, idEnd: number, spans: Int32Array, row: number): number {
  const textEnd = readText(body, afterSame(view, idEnd, shape.idEnd, shape.textAt), spans, row + TEXT_START)
  return afterSame(view, textEnd, shape.textEnd, shape.end)
}

/** Reads the rest of any request. @param headIndexes the index of each head, by its bytes */
function findShape(
  batch: RawBatch,
  form: Form,
  view: DataView,
  idEnd: number,
  row: number,
  headIndexes: Map<string, number>,
): Shape | null {
  const { body, spans, heads } = batch
  const place = findText(body, after(view, idEnd, DATA), form.key)
  const textEnd = place === null ? -1 : readText(body, place.textAt, spans, row + TEXT_START)
  if (place === null || textEnd < 0) return null
  const { textAt, end } = place
  const bytes = `${body.toString('latin1', idEnd, textAt)}${EMPTY_TEXT}${body.toString('latin1', textEnd, end)}`
  if (!headIndexes.has(bytes)) {
    const envelope = body.toString('latin1', spans[row + START], idEnd) + bytes
    if (heads.length === MAX_HEADS || !addHead(batch, envelope)) return null
    headIndexes.set(bytes, heads.length - 1)
  }
  return { idEnd, textAt, textEnd, end, head: headIndexes.get(bytes)! }
}

/** Finds the value of a key in a small map, and the map's end. Null unless the key occurs once. */
function findText(body: Buffer, start: number, key: string): { textAt: number; end: number } | null {
  if (start < 0 || !isMapType(body[start]!) || sizeAt(body, start) > MAX_FIELDS) return null
  let textAt = -1
  let at = contentAt(body, start)
  for (let left = sizeAt(body, start); left > 0; left--) {
    const valueAt = isTextType(body[at]!) ? endOfValue(body, at) : -1
    if (valueAt < 0) return null
    if (isKey(body, at, valueAt, key)) {
      if (textAt >= 0) return null
      textAt = valueAt
    }
    at = endOfValue(body, valueAt, MAX_VALUES)
    if (at < 0) return null
  }
  return textAt < 0 ? null : { textAt, end: at }
}

/** Decodes an envelope the ordinary way, as deeply nested as it is in its message. @returns whether it is valid */
function addHead(batch: RawBatch, envelope: string): boolean {
  let value: unknown
  try {
    value = decode(Buffer.from(batch.isArray ? `${ARRAY_OF_ONE}${envelope}` : envelope, 'latin1'))
  } catch {
    return false
  }
  const { data, clock, wrong } = readBody(value).requests[0]!
  batch.heads.push(data)
  batch.clock = Math.max(batch.clock, clock)
  return wrong === null
}

/** Notes where a MessagePack text of at most 64 KiB begins and ends. @returns its end, or -1 */
function readText(body: Buffer, at: number, spans: Int32Array, slot: number): number {
  if (at < 0 || at >= body.length || !isTextType(body[at]!)) return -1
  const start = contentAt(body, at)
  if (start > body.length) return -1
  const length = sizeAt(body, at)
  if (length > LIMITS.messageBytes || start + length > body.length) return -1
  spans[slot] = start
  spans[slot + 1] = start + length
  return start + length
}

const isPlainId = (view: DataView, start: number, end: number): boolean =>
  end > start && end - start <= LIMITS.idLength && view.getUint8(start) !== TILDE && plainUpTo(view, start, end) === end

/** A longer text is checked faster by a call of Node. */
const SHORT_TEXT = 512

/** Whether some bytes are UTF-8. Characters of one and two bytes are checked here. */
function isText(body: Buffer, view: DataView, start: number, end: number): boolean {
  let at = start
  while (at < end && end - start <= SHORT_TEXT) {
    if (at + 4 <= end && (view.getInt32(at) & 0x80808080) === 0) at += 4
    else if (body[at]! < 0x80) at++
    else if (body[at]! >= 0xc2 && body[at]! < 0xe0 && at + 1 < end && body[at + 1]! >> 6 === 2) at += 2
    else break
  }
  return at === end || isUtf8(body.subarray(at, end))
}

export const idAt = ({ body, spans }: RawBatch, index: number): string =>
  body.toString('latin1', spans[index * SPAN + ID_START], spans[index * SPAN + ID_END])

export const textAt = ({ body, spans }: RawBatch, index: number): string =>
  body.toString('utf8', spans[index * SPAN + TEXT_START], spans[index * SPAN + TEXT_END])
