/** A message, and what its properties mean to the listener. */
import { isUtf8 } from 'node:buffer'
import { LISTENER_LIMITS } from './limits.ts'
import { type Properties, readProperties, splitProperties, writeProperties } from './wire/properties.ts'
import { refuse } from './wire/refusal.ts'
import { type Field, findField, readList, readTable, type Table, tableField } from './wire/tables.ts'

export type Message = {
  exchange: string
  routingKey: string
  properties: Properties
  /** The same as bytes. */
  raw: Buffer
  body: Buffer
  /** The routing keys of the header `BCC`, which is removed. A dead letter is routed by them too. */
  hiddenKeys?: readonly string[] | undefined
  /** How many entries at the end of `x-death` its publisher has sent. They make no cycle. */
  oldDeaths?: number | undefined
  /** The exchanges at which its routing goes on after its delay. The routing sets this. */
  delayedBy?: readonly string[] | undefined
  /** For a lost key's copy: the exchanges at which its routing goes on. The planning of copies sets this. */
  orphanedAt?: readonly string[] | undefined
  /** Only a forwarded message that is in a waiting queue, or on its way there, needs this. */
  waiting?: WaitingNote | undefined
  /** The payload of a native job whose body is beyond the limit. Its dead letter can be stored in the same form. */
  payload?: unknown
}

/** What a waiting queue stores with a dead letter or a delayed message. */
export type WaitingNote = {
  /** Hashes of the targets that have a copy, or for which one waits. */
  served: readonly string[] | 'all'
  /** For a delayed message: where its routing begins. */
  exchanges?: readonly string[]
  /** The name under which its target may have got it already. */
  dedupe?: string
  /** The same in all copies of a message that waits for several targets. */
  id?: string
}

/** What a message takes in memory besides its bytes. */
const OBJECT_BYTES = 1024
export const KEY_BYTES = 255
/** RabbitMQ's limit, ten years. */
export const LONGEST_TTL_MS = 315_360_000_000

export const sizeOf = ({ raw, body, hiddenKeys }: Message): number =>
  OBJECT_BYTES + raw.length + body.length + (hiddenKeys?.length ?? 0) * KEY_BYTES

export const headersOf = ({ properties: { headers } }: Message): Table => (headers ? readTable(headers) : [])

export const headerIn = ({ properties: { headers } }: Message, name: string): Field | undefined =>
  headers && findField(headers, [name])

export const hasAnyHeader = ({ properties: { headers } }: Message, names: readonly string[]): boolean =>
  headers !== undefined && findField(headers, names) !== undefined

export function withProperties(message: Message, changes: Properties): Message {
  const raw = writeProperties(message.properties, changes)
  // The old properties would keep the old bytes in memory.
  return { ...message, properties: readProperties(raw), raw }
}

/**
 * A small buffer is a part of Node's pool or of a socket's chunk, and keeps all of that in memory. A message that may
 * stay gets its own.
 */
export function unpooled(message: Message): Message {
  const { raw, body } = message
  const isShort = body.length < Math.max(Buffer.poolSize, body.buffer.byteLength / 2)
  const bytes = Buffer.allocUnsafeSlow(raw.length + (isShort ? body.length : 0))
  const own = bytes.subarray(0, raw.copy(bytes))
  body.copy(bytes, raw.length)
  return { ...message, raw: own, properties: splitProperties(own), body: isShort ? bytes.subarray(raw.length) : body }
}

export const withHeaders = (message: Message, headers: Table): Message =>
  withProperties(message, { headers: tableField(headers).bytes })

/** @returns the ms of an `expiration`; infinity if there is none, and null if it is not valid */
export function readExpiration(text: string | undefined): number | null {
  if (text === undefined) return Number.POSITIVE_INFINITY
  return /^\+?\d+$/.test(text) && Number(text) <= LONGEST_TTL_MS ? Number(text) : null
}

/** The further routing keys in the header `CC` or `BCC`. @throws {Refusal} */
export function keysIn(message: Message, header: 'CC' | 'BCC'): string[] {
  const field = headerIn(message, header)
  if (field === undefined) return []
  if (field.type !== 'A') refuse('PRECONDITION_FAILED', `the header ${header} must be a list of routing keys`)
  const [keys, most] = [readList(field.bytes), LISTENER_LIMITS.furtherKeys]
  if (keys.length > most || keys.some(({ bytes }) => bytes.length > KEY_BYTES))
    refuse('PRECONDITION_FAILED', `the header ${header} may have at most ${most} routing keys of ${KEY_BYTES} bytes`)
  return keys.flatMap(({ type, bytes }) => (type === 'S' ? keyOf(bytes) : []))
}

/**
 * A word that is not UTF-8 gets lone surrogates in place of U+FFFD. No name has those, so only a wildcard matches it.
 */
function keyOf(bytes: Buffer): string {
  if (isUtf8(bytes)) return bytes.toString()
  const words = bytes
    .toString('latin1')
    .split('.')
    .map((word) => Buffer.from(word, 'latin1'))
  return words.map((word) => (isUtf8(word) ? `${word}` : `${word}`.replaceAll('\ufffd', '\udc00'))).join('.')
}

/** A native producer may have stored an `expiration` that is not valid. It counts as none. */
export const ttlOf = ({ properties }: Message): number =>
  readExpiration(properties.expiration?.toString()) ?? Number.POSITIVE_INFINITY
