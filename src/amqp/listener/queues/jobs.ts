/**
 * A message as a native job, and back. The body is the `payload`, and all else is in `meta`, where `grep` finds it. If
 * that would not give the same properties again, `meta.raw` has their bytes too.
 */
import { isUtf8 } from 'node:buffer'
import { LargeValue } from '../../../client/large/value.ts'
import { type Data, isMap } from '../../../protocol/envelope.ts'
import { GROWTH, mostBytesOfText } from '../../../protocol/json-text.ts'
import { checkJson } from '../../../protocol/json-values.ts'
import type { Large } from '../../../protocol/large.ts'
import { LIMITS } from '../../../protocol/limits.ts'
import { encodeExactly } from '../../../protocol/msgpack/codec.ts'
import { asExact } from '../../../protocol/msgpack/payload-values.ts'
import { KEEP, type ReadPayload } from '../../../protocol/msgpack/split-payloads.ts'
import { toPayload } from '../../../protocol/msgpack/to-json.ts'
import { LONG_TEXT_BYTES, Utf8Text } from '../../../protocol/msgpack/utf8-text.ts'
import { contentAt, isTextType } from '../../../protocol/msgpack/values.ts'
import type { Payload } from '../../../protocol/payload/payload.ts'
import { bytesOfJson, stringify } from '../../../protocol/payload/text.ts'
import { isLargeBody, LISTENER_LIMITS } from '../limits.ts'
import type { Message, WaitingNote } from '../message.ts'
import { addPlainProperties, readProperties, splitProperties, writePlainProperties } from '../wire/properties.ts'
import { Refusal } from '../wire/refusal.ts'

/** About what a job's line has besides its message. */
export const LINE_BYTES = 300
/** The most that the field `large` adds to a line. */
export const REFERENCE_BYTES = 4096
const META_LIMITS = LIMITS.listenerMeta
/** Up to this size, `meta` has the headers as a map. The rest of its limit is for `withNotes`. */
const PLAIN_BYTES = 200 * 1024
/** MessagePack's types for bytes. */
const BINARY_TYPES = [0xc4, 0xc5, 0xc6]

/** All of a message but its body. */
type Head = Omit<Message, 'body'>
type WireProperties = Pick<Message, 'properties' | 'raw'>

/** A message for several queues is converted once. Nobody changes the job, so they can share it. */
let lastJob: { message: Message; job: Data } | null = null

/** @returns the job, or why there is none */
export function jobOf(message: Message): Data | string {
  const { body, payload } = message
  if (body.length > LISTENER_LIMITS.bodyBytes && payload === undefined)
    return `the body has ${body.length} bytes, and a replicated queue takes at most ${LISTENER_LIMITS.bodyBytes}`
  if (lastJob?.message === message) return lastJob.job
  const job = convert(message)
  if (typeof job !== 'string') lastJob = { message, job }
  return job
}

function convert(message: Message): Data | string {
  const { body, payload } = message
  const meta = metaOf(message)
  if (meta === null) return `the properties do not fit into ${META_LIMITS.bytes} bytes`
  if (payload !== undefined) return { meta, payload }
  if (isLargeBody(body.length)) return { meta, payload: new LargeValue(isUtf8(body) ? 'text' : 'bytes', body) }
  if (!isUtf8(body)) return { meta, payload: body }
  const text = body.length < LONG_TEXT_BYTES ? body.toString() : new Utf8Text(body)
  const surelyFits = body.length * GROWTH < LIMITS.payloadBytes || mostBytesOfText(body) <= LIMITS.payloadBytes
  const fits = surelyFits || Buffer.byteLength(stringify(text)) <= LIMITS.payloadBytes
  return { meta, payload: fits ? text : body }
}

/** Adds what only some queues need: the listener's time, for a TTL (ages.ts), and what routes a dead letter. */
export function withNotes(
  job: Data,
  acceptedAt: number | undefined,
  { hiddenKeys, oldDeaths }: Pick<Message, 'hiddenKeys' | 'oldDeaths'>,
): Data {
  if ((acceptedAt ?? hiddenKeys ?? oldDeaths) === undefined) return job
  const meta: Data = { ...(job.meta as Data) }
  if (acceptedAt !== undefined) meta.accepted_at = acceptedAt
  // As JSON, a key could grow sixfold.
  if (hiddenKeys !== undefined) meta.bcc = hiddenKeys.map((key) => Buffer.from(key).toString('base64'))
  if (oldDeaths !== undefined) meta.old_deaths = oldDeaths
  return { meta, payload: job.payload }
}

export const isFromListener = ({ meta }: Data): boolean => isMap(meta) && 'exchange' in meta && 'routing_key' in meta

export function acceptedAtOf(job: Data): number | undefined {
  const time = isFromListener(job) ? (job.meta as Data).accepted_at : undefined
  return typeof time === 'number' ? time : undefined
}

/** The length of a job's payload in its line, to within a few bytes. */
export const bytesOfPayloadIn = ({ payload }: Data): number =>
  payload instanceof Uint8Array ? Math.ceil((4 * payload.length) / 3) : bytesOfJson({ payload })

function metaOf({ exchange, routingKey, properties, raw }: Head): Data | null {
  const meta: Data = { exchange, routing_key: routingKey }
  const isExact = addPlainProperties(meta, properties)
  if (!isExact) meta.raw = raw.toString('base64')
  if (checkJson('meta', meta, { ...META_LIMITS, bytes: Math.min(META_LIMITS.bytes, PLAIN_BYTES) }) === null) return meta
  // Headers that are too deep, or too large to be there twice.
  const { headers: _, ...rest } = meta
  rest.raw = raw.toString('base64')
  return checkJson('meta', rest, META_LIMITS) === null ? rest : null
}

/**
 * If a native producer added the job, its `meta` becomes the message's headers. A payload of text or bytes becomes the
 * body unchanged, and any other payload is written as JSON. A job with `large` gets an empty body.
 * @param queue the routing key for a native producer's job
 */
export function messageOf({ meta, payload, message, large }: Data, queue: string): Message {
  if (large !== undefined) return { ...headOf(meta, (large as Large).as === 'json', queue), body: Buffer.alloc(0) }
  const value = payload === undefined ? message : payload
  const isJson = typeof value !== 'string' && !(value instanceof Uint8Array || value instanceof Utf8Text)
  const { exchange, routingKey, properties, raw, hiddenKeys, oldDeaths, delayedBy, orphanedAt, waiting } = headOf(
    meta,
    isJson,
    queue,
  )
  const body = value instanceof Utf8Text ? value.bytes : Buffer.from(isJson ? jsonOf(value) : (value as string))
  const made: Message = { exchange, routingKey, properties, raw, body }
  if (hiddenKeys !== undefined) made.hiddenKeys = hiddenKeys
  if (oldDeaths !== undefined) made.oldDeaths = oldDeaths
  if (delayedBy !== undefined) made.delayedBy = delayedBy
  if (orphanedAt !== undefined) made.orphanedAt = orphanedAt
  if (waiting !== undefined) made.waiting = waiting
  if (isLargeBody(body.length)) made.payload = value
  return made
}

/** Short texts and bytes become values, and long texts stay UTF-8. All else stays exact, so `1.0` is not `1`. */
export const readJobPayload: ReadPayload = (bytes, start, end) => {
  if (!isTextType(bytes[start]!)) return BINARY_TYPES.includes(bytes[start]!) ? KEEP : asExact(bytes, start, end)
  return end - start < LONG_TEXT_BYTES ? KEEP : new Utf8Text(Buffer.from(bytes.subarray(contentAt(bytes, start), end)))
}

function headOf(meta: unknown, isJson: boolean, queue: string): Head {
  const type = isJson ? 'application/json' : undefined
  if (!isMap(meta) || !isShort(meta.exchange) || !isShort(meta.routing_key)) {
    return { exchange: '', routingKey: queue, ...fromPlain({ content_type: type, headers: meta, delivery_mode: 2 }) }
  }
  const { properties, raw } = rawIn(meta) ?? fromPlain(isJson ? { content_type: type, ...meta } : meta)
  return {
    exchange: meta.exchange,
    routingKey: meta.routing_key,
    properties,
    raw,
    hiddenKeys: hiddenKeysIn(meta),
    delayedBy: Array.isArray(meta.delayed_by) ? meta.delayed_by.filter(isShort) : undefined,
    orphanedAt: Array.isArray(meta.orphaned_at) ? meta.orphaned_at.filter(isShort) : undefined,
    waiting: isMap(meta.waiting) ? waitingNoteOf(meta.waiting) : undefined,
    oldDeaths: typeof meta.old_deaths === 'number' && meta.old_deaths >= 1 ? meta.old_deaths : undefined,
  }
}

function fromPlain(plain: Data): WireProperties {
  const raw = writePlainProperties(plain)
  return { properties: splitProperties(raw), raw }
}

const isShort = (text: unknown): text is string => typeof text === 'string' && Buffer.byteLength(text) <= 255

function hiddenKeysIn({ bcc }: Data): string[] | undefined {
  if (!Array.isArray(bcc) || bcc.length > LISTENER_LIMITS.furtherKeys) return undefined
  return bcc.flatMap((key) => (typeof key === 'string' ? Buffer.from(key, 'base64').toString() : [])).filter(isShort)
}

const waitingNoteOf = ({ served, exchanges, dedupe, id }: Data): WaitingNote => ({
  served: Array.isArray(served) ? served.filter(isShort) : 'all',
  ...(Array.isArray(exchanges) && { exchanges: exchanges.filter(isShort) }),
  ...(isShort(dedupe) && { dedupe }),
  ...(isShort(id) && { id }),
})

function rawIn(meta: Data): WireProperties | null {
  if (typeof meta.raw !== 'string') return null
  const raw = Buffer.from(meta.raw, 'base64')
  try {
    return { properties: readProperties(raw), raw }
  } catch (error) {
    if (error instanceof Refusal) return null
    throw error
  }
}

/** The JSON that the job's line has, also for large integers and bytes. */
function jsonOf(value: unknown): string {
  const packed = encodeExactly(value)
  return (toPayload(packed, 0, packed.length) as Payload).text
}
