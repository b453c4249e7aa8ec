/**
 * The routes that publish and get messages, as a channel with confirms and acks does (D49).
 *
 * A publish without the `write` permission gets 400, as in RabbitMQ. A number beyond 2^53 in its headers is refused,
 * because it would be rounded.
 */
import { isUtf8 } from 'node:buffer'
import { z } from 'zod'
import { onAbort } from '../../../platform/base/waiting.ts'
import { Consuming, type Verdict } from '../channels/consuming.ts'
import { hasShare, publish, readPublication } from '../channels/publishing.ts'
import { LISTENER_LIMITS } from '../limits.ts'
import type { Message } from '../message.ts'
import { OVERFLOW } from '../queues/store.ts'
import { nextSlice, noteWork } from '../slices.ts'
import { writePlainProperties } from '../wire/from-json.ts'
import { Refusal } from '../wire/refusal.ts'
import { plainPropertiesOf } from '../wire/to-json.ts'
import { map, readBody, shortText, table, text, wholeNumber } from './bodies.ts'
import { badRequest, IN_DOUBT, missing, unavailable } from './errors.ts'
import { exchangeNamed } from './objects.ts'
import type { Body } from './query.ts'
import type { Request } from './request.ts'
import { openChannel } from './request-channel.ts'

const octet = z.int().min(0).max(255)
const PROPERTIES = z.object({
  content_type: shortText,
  content_encoding: shortText,
  headers: table,
  delivery_mode: octet,
  priority: octet,
  correlation_id: shortText,
  reply_to: shortText,
  expiration: shortText,
  message_id: shortText,
  timestamp: z.int().min(0),
  type: shortText,
  user_id: shortText,
  app_id: shortText,
  cluster_id: shortText,
})
const PUBLICATION = z.object({
  routing_key: shortText,
  properties: map.pipe(PROPERTIES.partial()),
  payload: text,
  payload_encoding: z.enum(['string', 'base64']),
})
/** What a frame with a content header has besides the properties. */
const HEADER_FRAME_BYTES = 20

function decodeBase64(given: string): Buffer {
  const [bytes, bare] = [Buffer.from(given, 'base64'), given.replace(/[\s=]/g, '')]
  // Node skips what it cannot decode.
  if (bytes.toString('base64').replaceAll('=', '') !== bare) throw badRequest('payload: it is not Base64')
  return bytes
}

function readMessage(bytes: Buffer): Pick<Message, 'routingKey' | 'raw' | 'body'> {
  const {
    routing_key: routingKey,
    properties,
    payload,
    payload_encoding: encoding,
  } = readBody(PUBLICATION, bytes, true)
  const raw = writePlainProperties(properties)
  const body = encoding === 'base64' ? decodeBase64(payload) : Buffer.from(payload)
  const { bodyBytes, frameBytes } = LISTENER_LIMITS
  if (body.length > bodyBytes) throw badRequest(`message size ${body.length} is larger than max size ${bodyBytes}`)
  if (raw.length + HEADER_FRAME_BYTES > frameBytes)
    throw badRequest(`properties: they must fit into a frame of ${frameBytes} bytes`)
  return { routingKey, raw, body }
}

export async function publishMessage(request: Request, vhost: string, name: string): Promise<Body> {
  const { viewer, vhosts, common } = request
  const exchange = exchangeNamed(name)
  if (!vhosts.byName.has(vhost) || !viewer.findsExchange(vhost, exchange)) throw missing('exchange_not_found')
  const { routingKey, raw, body } = readMessage(request.body)
  let routed = true
  const channel = openChannel(request, vhost, () => {
    routed = false
  })
  let publication: ReturnType<typeof readPublication>
  try {
    publication = readPublication(channel, { exchange, routingKey, mandatory: true, immediate: false }, raw, body)
  } catch (error) {
    // Only here does RabbitMQ answer a missing permission with 400.
    throw error instanceof Refusal && error.code === 403 ? badRequest(`403 ACCESS_REFUSED - ${error.why}`) : error
  }
  // An AMQP client would wait, but this one would give up, and not know what has become of its message.
  if (common.term.disk.isFull) throw unavailable('the message was not published: a disk is full')
  if (common.memory.isFull && !hasShare(channel, publication, body.length))
    throw unavailable('the message was not published: the listener is low on memory')
  const failure = await new Promise<string | null>((resolve) => publish(channel, publication, true, resolve))
  if (failure === null) return [JSON.stringify({ routed })]
  if (common.term.ended.aborted) throw unavailable(`the listener's term has ended; ${IN_DOUBT}`)
  throw badRequest(`Unable to publish message. ${failure === OVERFLOW ? 'Check queue limits.' : failure}`)
}

/** A mere look at a message does not count for its queue's delivery limit. */
const VERDICTS = {
  ack_requeue_true: 'blameless',
  ack_requeue_false: 'ack',
  reject_requeue_true: 'rejected',
  reject_requeue_false: 'discard',
} as const satisfies Record<string, Verdict>

const STEPS_PER_GET = 100

const GETTING = z.object({
  count: wholeNumber,
  ackmode: z.enum(Object.keys(VERDICTS) as (keyof typeof VERDICTS)[]),
  encoding: z.enum(['auto', 'base64']),
  truncate: wholeNumber.optional(),
})

type Got = { fields: { redelivered: boolean; messageCount: number }; message: Message }

function describe({ fields, message }: Got, { encoding, truncate }: z.output<typeof GETTING>): string {
  const [properties, payload] = [plainPropertiesOf(message.raw), message.body.subarray(0, truncate)]
  const isText = encoding === 'auto' && isUtf8(payload)
  return JSON.stringify({
    payload_bytes: message.body.length,
    redelivered: fields.redelivered,
    exchange: message.exchange,
    routing_key: message.routingKey,
    message_count: fields.messageCount,
    // So Erlang writes an empty list of pairs.
    properties: Object.keys(properties).length === 0 ? [] : properties,
    payload: payload.toString(isText ? 'utf8' : 'base64'),
    payload_encoding: isText ? 'string' : 'base64',
  })
}

/** The messages stay unacked until all are sent, and the list is closed only when their outcome is stored. */
export async function getMessages(request: Request, vhost: string, queue: string): Promise<Body> {
  const { viewer, vhosts, common, ended } = request
  const isThere = vhosts.byName.has(vhost) && viewer.vhost(vhost).queues.has(queue) && viewer.sees({ name: queue })
  if (!isThere) throw missing('queue_not_found')
  const options = readBody(GETTING, request.body)
  let described: string | null = null
  const channel = openChannel(request, vhost, (_, __, fields, message) => {
    described = message === undefined ? null : describe({ fields: fields as Got['fields'], message }, options)
  })
  const consuming = new Consuming(channel)
  const settle = (verdict: Verdict): Promise<void> | null => consuming.settle(consuming.collect(0, true), verdict)
  onAbort(ended, () => {
    channel.isClosed = true
    void settle('blameless')
    void consuming.close()
  })
  let left = Math.min(options.count, LISTENER_LIMITS.unacked)
  const take = async (): Promise<string | null> => {
    described = null
    noteWork(STEPS_PER_GET)
    await nextSlice()
    const mayGoOn = !ended.aborted && !viewer.login.revoked?.aborted
    if (left-- > 0 && mayGoOn) await consuming.get({ queue, noAck: false })
    return described
  }
  // The first one may be refused, which the status must tell.
  let next = await take()
  async function* list(): AsyncIterable<string> {
    yield '['
    for (let comma = ''; next !== null; comma = ',') {
      request.holdBytes(next.length)
      yield comma + next
      next = await take().catch((error) => (error instanceof Refusal ? null : Promise.reject(error)))
    }
    ended.throwIfAborted()
    await settle(VERDICTS[options.ackmode])
    await channel.work.settled
    common.term.ended.throwIfAborted()
    yield ']'
  }
  return list()
}
