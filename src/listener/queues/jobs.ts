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

/** A message for several queues is converted once. The text says why it cannot be. */
const jobs = new WeakMap<Message, Data | string>()

export function jobOf(message: Message): Data | string {
  const job = jobs.get(message) ?? convert(message)
  jobs.set(message, job)
  return job
}

function convert(message: Message): Data | string {
  const { raw, body } = message
  const most = LISTENER_LIMITS.replicatedBytes
  if (raw.length + body.length > most)
    return `body and properties have ${raw.length + body.length} bytes, and a replicated queue takes at most ${most}`
  const meta = metaOf(message)
  if (meta === null) return `the properties do not fit into the ${LIMITS.meta.bytes} bytes of a replicated queue`
  const text = isUtf8(body) ? body.toString() : null
  const fits = body.length * GROWTH < LIMITS.payloadBytes || Buffer.byteLength(stringify(text)) <= LIMITS.payloadBytes
  return { meta, payload: text !== null && fits ? text : body }
}

function metaOf({ exchange, routingKey, properties, raw }: Message): Data | null {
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
  const given = isMap(meta) ? meta : {}
  const { exchange, routing_key: routingKey } = given
  const value = payload === undefined ? message : payload
  const isJson = typeof value !== 'string' && !(value instanceof Uint8Array)
  const isOfAmqp = isShort(exchange) && isShort(routingKey)
  const usual = isJson ? { content_type: 'application/json' } : {}
  const properties =
    (isOfAmqp && rawIn(given)) ||
    propertiesOf(isOfAmqp ? { ...usual, ...given } : { ...usual, headers: meta, delivery_mode: 2 })
  const body = Buffer.from(isJson ? jsonOf(value) : (value as string))
  const address = isOfAmqp ? { exchange, routingKey } : { exchange: '', routingKey: queue }
  return { ...address, properties, raw: writeProperties(properties), body }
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
