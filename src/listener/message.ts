/** A message, and what its properties mean to the listener. */
import { type Properties, writeProperties } from './wire/properties.ts'
import { refuse } from './wire/refusal.ts'
import { fieldIn, readList, readTable, type Table, tableField } from './wire/tables.ts'

export type Message = {
  exchange: string
  routingKey: string
  properties: Properties
  /** The same as bytes. */
  raw: Buffer
  body: Buffer
}

/** What a message takes in memory besides its bytes. */
const OBJECT_BYTES = 1024
/** RabbitMQ's limit, ten years. */
export const LONGEST_TTL_MS = 315_360_000_000

export const sizeOf = ({ raw, body }: Message): number => OBJECT_BYTES + raw.length + body.length

export const headersOf = ({ properties: { headers } }: Message): Table => (headers ? readTable(headers) : [])

export function withProperties(message: Message, changes: Properties): Message {
  const properties = { ...message.properties, ...changes }
  return { ...message, properties, raw: writeProperties(properties) }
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
  const field = message.properties.headers?.includes(header) ? fieldIn(headersOf(message), header) : undefined
  if (field === undefined) return []
  if (field.type !== 'A') refuse('PRECONDITION_FAILED', `the header ${header} must be a list of routing keys`)
  return readList(field.bytes).flatMap(({ type, bytes }) => (type === 'S' ? bytes.toString() : []))
}

/** A native producer may have stored an `expiration` that is not valid. It counts as none. */
export const ttlOf = ({ properties }: Message): number =>
  readExpiration(properties.expiration?.toString()) ?? Number.POSITIVE_INFINITY
