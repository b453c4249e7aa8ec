/**
 * A message as a native job, and back. The body is the `payload`, and all else is in `meta`, where `grep` finds it. If
 * that would not give the same properties again, `meta.raw` has their bytes too.
 */
import { isUtf8 } from 'node:buffer'
import { type Data, isMap } from '../../protocol/envelope.ts'
import { checkJson } from '../../protocol/json-values.ts'
import { LIMITS } from '../../protocol/limits.ts'
import { encodeExactly } from '../../protocol/msgpack/codec.ts'
import { toPayload } from '../../protocol/msgpack/to-json.ts'
import type { Payload } from '../../protocol/payload/payload.ts'
import { stringify } from '../../protocol/payload/text.ts'
import { LISTENER_LIMITS } from '../limits.ts'
import type { Message } from '../message.ts'
import { type Properties, plainProperties, propertiesOf, readProperties, writeProperties } from '../wire/properties.ts'
import { Refusal } from '../wire/refusal.ts'

/** No byte of a text takes more as JSON. */
const GROWTH = 6

/** All of a message but its body. */
type Head = Omit<Message, 'body'>

/**
 * The last conversion in each direction. A message for several queues is converted once, and many publishers send the
 * same properties again and again. Nobody changes the results, so messages can share them.
 */
let lastJob: { message: Message; job: Data } | null = null
let lastHead: { meta: Data; head: Head } | null = null

/** @returns the job, or why the message cannot be one */
export function jobOf(message: Message): Data | string {
  if (lastJob?.message === message) return lastJob.job
  const job = convert(message)
  if (typeof job !== 'string') lastJob = { message, job }
  return job
}

function convert(message: Message): Data | string {
  const { raw, body } = message
  const most = LISTENER_LIMITS.replicatedBytes
  if (raw.length + body.length > most)
    return `body and properties have ${raw.length + body.length} bytes, and a replicated queue takes at most ${most}`
  const meta = lastJob !== null && isSameHead(lastJob.message, message) ? lastJob.job.meta : metaOf(message)
  if (meta === null) return `the properties do not fit into the ${LIMITS.meta.bytes} bytes of a replicated queue`
  const text = isUtf8(body) ? body.toString() : null
  const fits = body.length * GROWTH < LIMITS.payloadBytes || Buffer.byteLength(stringify(text)) <= LIMITS.payloadBytes
  return { meta, payload: text !== null && fits ? text : body }
}

const isSameHead = (a: Head, b: Head): boolean =>
  a.exchange === b.exchange && a.routingKey === b.routingKey && a.raw.equals(b.raw)

function metaOf({ exchange, routingKey, properties, raw }: Head): Data | null {
  const fits = (meta: Data): boolean => checkJson('meta', meta, LIMITS.meta) === null
  const meta: Data = { exchange, routing_key: routingKey, ...plainProperties(properties) }
  if (!writeProperties(propertiesOf(meta)).equals(raw)) meta.raw = raw.toString('base64')
  if (fits(meta)) return meta
  // Headers that are too deep, or too large to be there twice.
  const { headers: _, ...rest } = meta
  rest.raw = raw.toString('base64')
  return fits(rest) ? rest : null
}

/**
 * If a native producer added the job, its `meta` becomes the message's headers. A payload of text or bytes becomes the
 * body unchanged, and any other payload is written as JSON.
 * @param queue the routing key for a native producer's job
 */
export function messageOf({ meta, payload, message }: Data, queue: string): Message {
  const value = payload === undefined ? message : payload
  const isJson = typeof value !== 'string' && !(value instanceof Uint8Array)
  const { exchange, routingKey, properties, raw } = headOf(meta, isJson, queue)
  return { exchange, routingKey, properties, raw, body: Buffer.from(isJson ? jsonOf(value) : (value as string)) }
}

function headOf(meta: unknown, isJson: boolean, queue: string): Head {
  if (!isJson && lastHead !== null && isSame(lastHead.meta, meta)) return lastHead.head
  const type = isJson ? 'application/json' : undefined
  if (!isMap(meta) || !isShort(meta.exchange) || !isShort(meta.routing_key)) {
    const properties = propertiesOf({ content_type: type, headers: meta, delivery_mode: 2 })
    return { exchange: '', routingKey: queue, properties, raw: writeProperties(properties) }
  }
  const properties = rawIn(meta) ?? propertiesOf(isJson ? { content_type: type, ...meta } : meta)
  const head = { exchange: meta.exchange, routingKey: meta.routing_key, properties, raw: writeProperties(properties) }
  if (!isJson) lastHead = { meta, head }
  return head
}

/** The order of a map's keys counts, because the bytes of headers keep it. */
function isSame(a: unknown, b: unknown): boolean {
  if (Array.isArray(a)) return Array.isArray(b) && a.length === b.length && a.every((one, at) => isSame(one, b[at]))
  if (!isMap(a) || !isMap(b)) return Object.is(a, b)
  const [keys, others] = [Object.keys(a), Object.keys(b)]
  return keys.length === others.length && keys.every((key, at) => key === others[at] && isSame(a[key], b[key]))
}

const isShort = (text: unknown): text is string => typeof text === 'string' && Buffer.byteLength(text) <= 255

function rawIn({ raw }: Data): Properties | null {
  try {
    return typeof raw === 'string' ? readProperties(Buffer.from(raw, 'base64')) : null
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
