/**
 * A message as a native job, and back. The body is the `payload`, and all else is in `meta` (job-meta.ts). Both are
 * converted once, between AMQP's bytes and the JSON of the job's line.
 */
import { isUtf8 } from 'node:buffer'
import { LargeValue } from '../../../client/large/value.ts'
import { viewOf } from '../../../protocol/bytes.ts'
import type { Data } from '../../../protocol/envelope.ts'
import { putUnescaped } from '../../../protocol/json-text.ts'
import type { Large } from '../../../protocol/large.ts'
import { LIMITS } from '../../../protocol/limits.ts'
import { encodeExactly } from '../../../protocol/msgpack/codec.ts'
import { asExact } from '../../../protocol/msgpack/payload-values.ts'
import { KEEP, type ReadPayload } from '../../../protocol/msgpack/split-payloads.ts'
import { textToPayloadBytes, toPayload } from '../../../protocol/msgpack/to-json.ts'
import { LONG_TEXT_BYTES, Utf8Text } from '../../../protocol/msgpack/utf8-text.ts'
import { contentAt, isTextType } from '../../../protocol/msgpack/values.ts'
import { binaryIn, binaryPayload } from '../../../protocol/payload/binary.ts'
import { type Payload, PayloadBytes } from '../../../protocol/payload/payload.ts'
import { bytesOfJson } from '../../../protocol/payload/text.ts'
import { isLargeBody, LISTENER_LIMITS } from '../limits.ts'
import type { Message } from '../message.ts'
import { copyOut, scratchFor } from '../wire/scratch.ts'
import { LineMeta, messageWith, metaOf, type OwnMeta } from './job-meta.ts'
import { LastMessage } from './last-message.ts'

export { acceptedAtOf, isFromListener, plainMetaOf } from './job-meta.ts'

/** About what a job's line has besides its message. */
export const LINE_BYTES = 300
/** The most that the field `large` adds to a line. */
export const REFERENCE_BYTES = 4096
/** MessagePack's types for bytes. */
const BINARY_TYPES = [0xc4, 0xc5, 0xc6]
const QUOTE = 0x22
const CLOSE_BRACE = 0x7d
const HEAD_START = Buffer.from('{"timestamp":')
const TIME_KEY = Buffer.from(',"time":')
const META_KEY = Buffer.from(',"meta":{')
const PAYLOAD_KEY = Buffer.from(',"payload":')

/** A message for several queues is converted once. Nobody changes the job, so they can share it. */
const last = new LastMessage<Data>()

/** @returns the job, or why there is none */
export function jobOf(message: Message): Data | string {
  if (last.message === message) return last.made!
  const { body, payload } = message
  if (body.length > LISTENER_LIMITS.bodyBytes && payload === undefined)
    return `the body has ${body.length} bytes, and a replicated queue takes at most ${LISTENER_LIMITS.bodyBytes}`
  const meta = metaOf(message)
  if (meta === null) return `the properties do not fit into ${LIMITS.listenerMeta.bytes} bytes`
  return last.keep(message, { meta, payload: payload === undefined ? payloadOf(body) : payload })
}

function payloadOf(body: Buffer): PayloadBytes | LargeValue {
  const isText = isUtf8(body)
  if (isLargeBody(body.length)) return new LargeValue(isText ? 'text' : 'bytes', body)
  const text = isText ? textToPayloadBytes(body) : null
  return text !== null && text.bytes.length <= LIMITS.payloadBytes ? text : binaryPayload(body)
}

/**
 * Adds what only some queues need: the listener's time, for a TTL (ages.ts), and what routes a dead letter.
 * @param job from `jobOf`, or from this function
 */
export function withNotes(
  job: Data,
  acceptedAt: number | undefined,
  { hiddenKeys, oldDeaths }: Pick<Message, 'hiddenKeys' | 'oldDeaths'>,
): Data {
  if ((acceptedAt ?? hiddenKeys ?? oldDeaths) === undefined) return job
  // As JSON, a key could grow sixfold.
  const bcc = hiddenKeys?.map((key) => Buffer.from(key).toString('base64'))
  const meta = (job.meta as OwnMeta).with({ accepted_at: acceptedAt, bcc, old_deaths: oldDeaths })
  return { meta, payload: job.payload }
}

/** The length of a job's payload in its line, to within a few bytes. */
export const bytesOfPayloadIn = ({ payload }: Data): number =>
  payload instanceof Uint8Array ? Math.ceil((4 * payload.length) / 3) : bytesOfJson({ payload })

/**
 * A leased job, with what the listener needs of its line: `timestamp`, and the fields after `time`. Its `meta` and its
 * payload stay views of the line, but `messageOf` copies them.
 * @param line with its newline
 */
export function jobInLine(line: Buffer, { n, attempt }: { n: number; attempt: number }): Data {
  const end = line.length - '}\n'.length
  const timeAt = findInHead(line, TIME_KEY, 0, end)
  const payloadAt = line.indexOf(PAYLOAD_KEY, timeAt)
  const headEnd = payloadAt === -1 ? end : payloadAt
  const metaAt = findInHead(line, META_KEY, timeAt, payloadAt)
  const hasMeta = metaAt !== -1
  const job = parseHead(line, timeAt + TIME_KEY.length, hasMeta ? metaAt : headEnd)
  job.n = n
  job.attempt = attempt
  if (hasMeta) job.meta = new LineMeta(line.subarray(metaAt + META_KEY.length - '{'.length, payloadAt))
  if (payloadAt !== -1) job.payload = new PayloadBytes(line.subarray(payloadAt + PAYLOAD_KEY.length, end))
  return job
}

/** Like `indexOf` in bytes [start, end). The keys of a line's head are so near that a loop is faster. */
function findInHead(line: Buffer, key: Buffer, start: number, end: number): number {
  for (let at = start; at < end; at++) {
    let length = 0
    while (length < key.length && line[at + length] === key[length]) length++
    if (length === key.length) return at
  }
  return -1
}

/** Parses the value of `time` and the fields after it. Their JSON is joined as bytes, so only one string is made. */
function parseHead(line: Buffer, start: number, end: number): Data {
  const length = HEAD_START.length + end - start
  const { bytes } = scratchFor(length + 1)
  bytes.set(HEAD_START)
  line.copy(bytes, HEAD_START.length, start, end)
  bytes[length] = CLOSE_BRACE
  return JSON.parse(bytes.toString('utf8', 0, length + 1))
}

/**
 * A payload of text or bytes becomes the body unchanged, and any other payload is written as JSON. A job with `large`
 * gets an empty body.
 * @param queue the routing key for a native producer's job
 */
export function messageOf({ meta, payload, message, large }: Data, queue: string): Message {
  if (large !== undefined) return messageWith(meta, Buffer.alloc(0), (large as Large).as === 'json', queue)
  const value = payload === undefined ? message : payload
  const content = contentOf(value)
  const made = messageWith(meta, content ?? Buffer.from(jsonOf(value)), content === null, queue)
  if (isLargeBody(made.body.length))
    made.payload = value instanceof PayloadBytes ? new PayloadBytes(Buffer.from(value.bytes)) : value
  return made
}

/** @returns null unless the payload is a text or bytes */
function contentOf(payload: unknown): Buffer | null {
  if (payload instanceof Utf8Text) return payload.bytes
  if (typeof payload === 'string' || payload instanceof Uint8Array) return Buffer.from(payload as string)
  if (!(payload instanceof PayloadBytes)) return null
  const json = payload.bytes
  if (json[0] !== QUOTE) return binaryIn(json)
  const { bytes, view } = scratchFor(json.length)
  return copyOut(bytes, putUnescaped(view, 0, viewOf(json), 1, json.length - 1))
}

/** Short texts and bytes become values, and long texts stay UTF-8. All else stays exact, so `1.0` is not `1`. */
export const readJobPayload: ReadPayload = (bytes, start, end) => {
  if (!isTextType(bytes[start]!)) return BINARY_TYPES.includes(bytes[start]!) ? KEEP : asExact(bytes, start, end)
  return end - start < LONG_TEXT_BYTES ? KEEP : new Utf8Text(Buffer.from(bytes.subarray(contentAt(bytes, start), end)))
}

/** The JSON that the job's line has, also for large integers and bytes. */
function jsonOf(value: unknown): string {
  const packed = encodeExactly(value)
  return (toPayload(packed, 0, packed.length) as Payload).text
}
