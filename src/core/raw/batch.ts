/**
 * Recognises a raw batch, and finds the ids and texts in it. Whatever `decode` would refuse is no raw batch.
 *
 * The fast path of this folder raises the rate of the workload `publish` of `npm run bench` by about half.
 */
import { isUtf8 } from 'node:buffer'
import { after, afterSame, type Fixed, fixed, plainUpTo, viewOf } from '../../protocol/bytes.ts'
import { type Data, readBody } from '../../protocol/envelope.ts'
import { LIMITS } from '../../protocol/limits.ts'
import { skip } from '../../protocol/msgpack/carried.ts'
import { decode, encode } from '../../protocol/msgpack/codec.ts'
import type { Application, WriteService } from '../../protocol/service.ts'

/** All envelopes are `{service, id, data}` in this order, for one `verbatim` service. */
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

/** The numbers of a request in `spans`: places in the body, and an index of `heads`. */
export const START = 0
export const ID_START = 1
export const ID_END = 2
export const TEXT_START = 3
export const TEXT_END = 4
export const HEAD = 5
export const SPAN = 6

/** A batch with more heads gains too little. */
const MAX_HEADS = 64
/** Brokers' ids begin with it, and clients may not use those. */
const TILDE = 0x7e
const DATA = fixed(encode('data'))

/** How the envelopes for a service begin, up to the id, and the key of its text. */
type Form = { name: string; service: RawBatch['service']; start: Fixed; key: Buffer }

/** @returns a function that reads a client's message as a raw batch, or returns null */
export function createRawReader({ services }: Application): (body: Buffer) => RawBatch | null {
  const forms: Form[] = []
  for (const [name, service] of services) {
    if (service.ack !== 'durable' || service.verbatim === undefined) continue
    const start = Buffer.concat([Buffer.of(0x83), ...['service', name, 'id'].map((text) => encode(text))])
    forms.push({ name, service, start: fixed(start), key: encode(service.verbatim) })
  }
  return (body) => {
    if (body.length < 3 || body.length > LIMITS.frameBytes) return null
    const type = body[0]!
    const first = type === 0xdc ? 3 : type >> 4 === 9 ? 1 : 0
    const count = first === 3 ? body.readUInt16BE(1) : first === 1 ? type & 15 : 1
    if (count === 0 || count > LIMITS.batchEnvelopes) return null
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
  const known = new Map<string, number>()
  let shape: Shape | null = null
  let at = first
  for (let row = 0; row < spans.length; row += SPAN) {
    spans[row + START] = at
    const idEnd = readText(view, after(view, at, form.start), spans, row + ID_START)
    if (idEnd < 0 || !isPlainId(view, spans[row + ID_START]!, idEnd)) return -1
    at = shape === null ? -1 : readAs(shape, view, idEnd, spans, row)
    if (at < 0) {
      shape = findShape(batch, form, view, idEnd, row, known)
      if (shape === null) return -1
      at = shape.end
    }
    spans[row + HEAD] = shape!.head
    if (!isText(body, view, spans[row + TEXT_START]!, spans[row + TEXT_END]!)) return -1
  }
  return at
}

/** Reads the rest of a request that is like an earlier one. @returns where it ends, or -1 */
function readAs(shape: Shape, view: DataView, idEnd: number, spans: Int32Array, row: number): number {
  const textEnd = readText(view, afterSame(view, idEnd, shape.idEnd, shape.textAt), spans, row + TEXT_START)
  return afterSame(view, textEnd, shape.textEnd, shape.end)
}

/** Reads the rest of any request. @param known the index of each head, by its bytes */
function findShape(
  batch: RawBatch,
  form: Form,
  view: DataView,
  idEnd: number,
  row: number,
  known: Map<string, number>,
): Shape | null {
  const { body, spans, heads } = batch
  const place = findText(body, after(view, idEnd, DATA), form.key)
  const textEnd = place === null ? -1 : readText(view, place.textAt, spans, row + TEXT_START)
  if (place === null || textEnd < 0) return null
  const { textAt, end } = place
  const bytes = `${body.toString('latin1', idEnd, textAt)}\xa0${body.toString('latin1', textEnd, end)}`
  if (!known.has(bytes)) {
    const envelope = body.toString('latin1', spans[row + START], idEnd) + bytes
    if (heads.length === MAX_HEADS || !addHead(batch, envelope)) return null
    known.set(bytes, heads.length - 1)
  }
  return { idEnd, textAt, textEnd, end, head: known.get(bytes)! }
}

/** Finds the value of a key in a small map, and the map's end. Null unless it is certain that the key occurs once. */
function findText(body: Buffer, start: number, key: Buffer): { textAt: number; end: number } | null {
  if (start < 0 || start >= body.length || body[start]! >> 4 !== 8) return null
  let textAt = -1
  let at = start + 1
  for (let left = body[start]! & 15; left > 0; left--) {
    // The same key could hide in a longer encoding.
    if (at >= body.length || body[at]! >> 5 !== 5) return null
    const valueAt = at + 1 + (body[at]! & 31)
    if (valueAt >= body.length) return null
    if (valueAt - at === key.length && key.compare(body, at, valueAt) === 0) {
      if (textAt >= 0) return null
      textAt = valueAt
    }
    at = skip(body, valueAt)
    if (at < 0 || at > body.length) return null
  }
  return textAt < 0 ? null : { textAt, end: at }
}

/** Decodes an envelope the ordinary way, as deeply nested as it is in its message. @returns whether it is valid */
function addHead(batch: RawBatch, envelope: string): boolean {
  let value: unknown
  try {
    value = decode(Buffer.from(batch.isArray ? `\x91${envelope}` : envelope, 'latin1'))
  } catch {
    return false
  }
  const { data, clock, wrong } = readBody(value).requests[0]!
  batch.heads.push(data)
  batch.clock = Math.max(batch.clock, clock)
  return wrong === null
}

/** Notes where a MessagePack text of at most 64 KiB begins and ends. @returns its end, or -1 */
function readText(view: DataView, at: number, spans: Int32Array, slot: number): number {
  if (at < 0 || at >= view.byteLength) return -1
  const type = view.getUint8(at)
  const start = at + (type >> 5 === 5 ? 1 : type === 0xd9 ? 2 : type === 0xda ? 3 : type === 0xdb ? 5 : 0)
  if (start === at || start > view.byteLength) return -1
  let length = type & 31
  if (type === 0xd9) length = view.getUint8(at + 1)
  else if (type === 0xda) length = view.getUint16(at + 1)
  else if (type === 0xdb) length = view.getUint32(at + 1)
  if (length > LIMITS.messageBytes || start + length > view.byteLength) return -1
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
