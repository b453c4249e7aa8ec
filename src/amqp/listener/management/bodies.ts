/** Reads the JSON bodies of requests. As in RabbitMQ, their content type does not matter, and unknown fields neither. */

import type { Readable } from 'node:stream'
import { z } from 'zod'
import { fitBudget } from '../../../platform/base/budgets.ts'
import { type Data, isDeeper, isMap } from '../../../protocol/envelope.ts'
import { quote } from '../../../protocol/errors.ts'
import { isEmpty } from '../definitions/schemas.ts'
import { LISTENER_LIMITS } from '../limits.ts'
import { badRequest, type HttpError } from './errors.ts'

const SHORT_BYTES = 255
const [QUOTE, BACKSLASH] = [0x22, 0x5c]
/** It drops a byte order mark. */
const UTF_8 = new TextDecoder('utf-8', { fatal: true })

const isShort = (text: string): boolean => Buffer.byteLength(text) <= SHORT_BYTES

export const text = z.string().refine((given) => given.isWellFormed(), 'must be Unicode, without half a surrogate pair')
export const shortText = text.refine(isShort, `must have at most ${SHORT_BYTES} bytes`)

/** Command line tools send their flags and numbers as texts. */
export const flag = z
  .union([z.boolean(), z.enum(['true', 'false']).transform((given) => given === 'true')], 'must be true or false')
  .default(false)
export const wholeNumber = z.preprocess(
  (given) => (typeof given === 'string' && /^\d+$/.test(given) ? Number(given) : given),
  z.int().min(0),
)

/** @returns why a table of AMQP would not have this value as it was sent */
function whyInexact(value: unknown): string | undefined {
  if (typeof value === 'number' && Math.abs(value) > Number.MAX_SAFE_INTEGER)
    return 'has a number beyond 2^53, which would be rounded; send it as a text'
  if (typeof value === 'string' && !value.isWellFormed()) return 'has half a surrogate pair'
  if (typeof value !== 'object' || value === null) return undefined
  for (const [name, inner] of Object.entries(value)) {
    const why = isShort(name) ? (whyInexact(name) ?? whyInexact(inner)) : `has a name beyond ${SHORT_BYTES} bytes`
    if (why !== undefined) return why
  }
  return undefined
}

/** Erlang writes an empty map as an empty list. */
export const map = z.preprocess((given) => (isEmpty(given) ? {} : given), z.custom<Data>(isMap, 'must be an object'))

/** Arguments or headers. */
export const table = map.superRefine((given, context) => {
  const why = whyInexact(given)
  if (why !== undefined) context.addIssue(why)
})

/** Whether a JSON text has more than this many bytes beside its longest string. */
function isLargeBesideString(bytes: Buffer, most: number): boolean {
  let longest = 0
  for (let at = 0; at < bytes.length && at - longest <= most; at++) {
    if (bytes[at] !== QUOTE) continue
    const start = at
    for (at++; at < bytes.length && bytes[at] !== QUOTE; at++) if (bytes[at] === BACKSLASH) at++
    longest = Math.max(longest, at - start)
  }
  return bytes.length - longest > most
}

/** An empty body is an empty object. @throws {HttpError} */
function readObject(bytes: Buffer): Data {
  let value: unknown
  try {
    value = bytes.length === 0 ? null : JSON.parse(UTF_8.decode(bytes))
  } catch {
    // The parser's message would quote the text, which may have a password.
    throw badRequest('not_json: the body must be a JSON object in UTF-8')
  }
  if (value === null) return {}
  if (!isMap(value)) throw badRequest('not_json: the body must be a JSON object')
  if (isDeeper(value, LISTENER_LIMITS.tableDepth + 2)) throw badRequest('the body is nested too deep')
  return value
}

/**
 * D40: a body is parsed in one step, and many small values take much longer than one long string.
 * @param hasPayload whether one string may have any length
 * @throws {HttpError}
 */
export function readBody<Schema extends z.ZodType>(
  schema: Schema,
  bytes: Buffer,
  hasPayload = false,
): z.output<Schema> {
  const most = LISTENER_LIMITS.management.entryBytes
  if (bytes.length > most && (!hasPayload || isLargeBesideString(bytes, most)))
    throw badRequest(
      `the body of this request may have at most ${most} bytes${hasPayload ? ' beside its payload' : ''}`,
    )
  const { success, data, error } = schema.safeParse(readObject(bytes))
  if (success) return data
  const { path, message } = error.issues[0]!
  throw badRequest([...path, message].join(': '))
}

/** For the name of a new queue or exchange. AMQP's frames set the same limit. @throws {HttpError} */
export function checkName(name: string): void {
  if (!/[^\r\n]/.test(name)) throw badRequest('a name must not be empty')
  if (!isShort(name)) throw badRequest(`the name ${quote(name)} has more than ${SHORT_BYTES} bytes`)
}

export const maxBodyBytes = (): number => fitBudget('amqpImport', LISTENER_LIMITS.definitionsBytes)

export function tooLarge(most: number): HttpError {
  const isFitted = most === maxBodyBytes() && most < LISTENER_LIMITS.definitionsBytes
  const remedy = isFitted
    ? ' with this little memory; send it in parts, or raise the limit of memory (see CHANGELOG.md#little-memory)'
    : ''
  return badRequest(`the body of a request may have at most ${most} bytes${remedy}`)
}

/** @param onBytes gets how many have come so far  @throws {HttpError} */
export async function readAtMost(body: Readable, most: number, onBytes?: (bytes: number) => void): Promise<Buffer> {
  const chunks: Buffer[] = []
  let bytes = 0
  for await (const chunk of body.iterator({ destroyOnReturn: false })) {
    bytes += chunk.length
    if (bytes > most) throw tooLarge(most)
    chunks.push(chunk)
    onBytes?.(bytes)
  }
  return Buffer.concat(chunks)
}
