/** Reads and writes methods with the code that amqplib has generated from the specification. */
import { isUtf8 } from 'node:buffer'
import { createRequire } from 'node:module'
import { uint32At } from '../../../protocol/bytes.ts'
import { Refusal, refuse } from './refusal.ts'
import { Cursor } from './tables.ts'

type Definitions = {
  decode(id: number, bytes: Buffer): unknown
  encodeMethod(id: number, channel: number, fields: object): Buffer
  info(id: number): { name: string; args: { name: string; type: string }[] }
} & Record<string, unknown>

// The package does not export this file, so it is loaded by its path.
const definitions: Definitions = createRequire(createRequire(import.meta.url).resolve('amqplib'))('./lib/defs.js')

/** A table as amqplib reads it: all integers and floats are numbers. */
export type Arguments = Record<string, unknown>

type Empty = Record<never, never>
type Ending = { deliveryTag: number; multiple?: boolean; requeue?: boolean }
/** `table` has the bytes of the arguments. */
type Binding = { routingKey: string; arguments: Arguments; table: Buffer }

/** The methods that clients send, with the fields that the listener reads. Those with a reply may have `nowait`. */
export type Methods = {
  ConnectionStartOk: { clientProperties: Arguments; mechanism: string; response: Buffer }
  ConnectionTuneOk: { channelMax: number; frameMax: number; heartbeat: number }
  ConnectionOpen: { virtualHost: string }
  ConnectionUpdateSecret: Empty
  ConnectionClose: Empty
  ConnectionCloseOk: Empty
  ChannelOpen: Empty
  ChannelFlow: { active: boolean }
  ChannelClose: Empty
  ChannelCloseOk: Empty
  AccessRequest: Empty
  ExchangeDeclare: Record<'passive' | 'durable' | 'autoDelete' | 'internal', boolean> & {
    exchange: string
    type: string
    arguments: Arguments
  }
  ExchangeDelete: { exchange: string; ifUnused: boolean }
  ExchangeBind: Binding & { source: string; destination: string }
  ExchangeUnbind: Methods['ExchangeBind']
  QueueDeclare: Record<'passive' | 'durable' | 'exclusive' | 'autoDelete', boolean> & {
    queue: string
    arguments: Arguments
  }
  QueueBind: Binding & { queue: string; exchange: string }
  QueueUnbind: Methods['QueueBind']
  QueuePurge: { queue: string }
  QueueDelete: { queue: string; ifUnused: boolean; ifEmpty: boolean }
  BasicQos: { prefetchSize: number; prefetchCount: number; global: boolean }
  BasicConsume: Record<'noAck' | 'exclusive' | 'nowait', boolean> & {
    queue: string
    consumerTag: string
    arguments: Arguments
  }
  BasicCancel: { consumerTag: string }
  BasicCancelOk: Empty
  BasicPublish: { exchange: string; routingKey: string; mandatory: boolean; immediate: boolean }
  BasicGet: { queue: string; noAck: boolean }
  BasicAck: Ending
  BasicNack: Ending
  BasicReject: Ending
  BasicRecover: { requeue: boolean }
  BasicRecoverAsync: { requeue: boolean }
  ConfirmSelect: Empty
  TxSelect: Empty
  TxCommit: Empty
  TxRollback: Empty
}

/** `id` has the class in its upper half. */
export type Method = {
  [Name in keyof Methods]: { id: number; name: Name; fields: Methods[Name] & { nowait?: boolean } }
}[keyof Methods]

const BASIC_ACK = definitions.BasicAck as number
const ACK_BYTES = 13
const SIZES: Record<string, number> = { octet: 1, short: 2, long: 4, longlong: 8 }

/** The bytes of a method's text or table, without their length. */
function bytesOf(payload: Buffer, field: string): Buffer {
  const cursor = new Cursor(payload)
  let previous = ''
  for (const { name, type } of definitions.info(cursor.take(4).readUInt32BE()).args) {
    // Adjacent bits share a byte, and no method has more than eight.
    const size = type === 'bit' ? Number(previous !== 'bit') : SIZES[type]
    const bytes = size !== undefined ? cursor.take(size) : type === 'shortstr' ? cursor.short() : cursor.long()
    if (name === field) return bytes
    previous = type
  }
  throw new Error(`the method has no field ${field}`)
}

/** @returns also the methods that only servers send, although the type does not say so */
export function readMethod(payload: Buffer): Method {
  const id = uint32At(payload, 0)
  // There is an ack for each message, and amqplib would make a view and a BigInt for it.
  if (id === BASIC_ACK && payload.length === ACK_BYTES) {
    const deliveryTag = uint32At(payload, 4) * 2 ** 32 + uint32At(payload, 8)
    return { id, name: 'BasicAck', fields: { deliveryTag, multiple: (payload[12]! & 1) === 1 } }
  }
  try {
    if (payload.length < 4) throw new RangeError('a method has no id')
    const fields = definitions.decode(id, payload.subarray(4)) as Record<string, unknown>
    // amqplib replaces what is not UTF-8, so two names could become one.
    for (const field in fields)
      if (
        typeof fields[field] === 'string' &&
        fields[field].includes('\ufffd') &&
        field !== 'replyText' &&
        !isUtf8(bytesOf(payload, field))
      )
        refuse('SYNTAX_ERROR', `${field} is not UTF-8, which Compasso needs for names and routing keys`)
    if ('routingKey' in fields && 'arguments' in fields) fields.table = bytesOf(payload, 'arguments')
    return { id, name: definitions.info(id).name, fields } as Method
  } catch (error) {
    throw error instanceof Refusal ? error : new Refusal('FRAME_ERROR', 'a method cannot be decoded')
  }
}

export const methodFrame = (channel: number, name: string, fields: object = {}): Buffer =>
  definitions.encodeMethod(definitions[name] as number, channel, fields)

/** The fields of `channel.close` and `connection.close`. @param id that of the method which was refused, or 0 */
export const closing = ({ code, message }: Refusal, id: number): object => ({
  replyCode: code,
  replyText: message,
  classId: id >>> 16,
  methodId: id & 0xffff,
})
