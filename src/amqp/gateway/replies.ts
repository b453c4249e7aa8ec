/**
 * Sends replies. Some replies make RabbitMQ close the channel or the connection: one above its size limit, or one to a
 * malformed direct reply address. Their requests come back, and would stop the queue for ever. So replies to requests that
 * came back are sent one at a time, which shows the guilty one.
 */
import type { ConfirmChannel, Message } from 'amqplib'
import { Semaphore } from '../../http/rpc/semaphore.ts'
import { keyOf, type Reply } from '../services/request.ts'
import { publish } from './channels.ts'

/** Resolves when RabbitMQ has confirmed the reply. @throws if it cannot be sent */
export type SendReply = (channel: ConfirmChannel, closed: AbortSignal, request: Message, reply: Reply) => Promise<void>

/** The channel may also close for another reason while a reply is on its way, so once proves nothing. */
const MAX_FAILURES = 2
const MAX_SUSPECTS = 1000
/** AMQP's limit for both properties. Bytes that are not UTF-8 grow when they are decoded, and may exceed it. */
const PROPERTY_BYTES = 255

export function createSendReply(idSecret: Buffer): SendReply {
  const alone = new Semaphore(1)
  const failuresOf = new Map<string, number>()
  return async (channel, closed, { content, fields, properties }, { text, contentType }) => {
    const { replyTo, correlationId } = properties
    if ([replyTo, correlationId ?? ''].some((property) => Buffer.byteLength(property) > PROPERTY_BYTES))
      throw new Error('reply_to and correlation_id must be text in UTF-8')
    const send = async (): Promise<void> => {
      const options = { correlationId, ...(contentType !== undefined && { contentType }) }
      if (!(await publish(channel, '', replyTo, text, options)))
        throw new Error('the reply queue has refused the reply')
    }
    if (!fields.redelivered) return send()

    const suspect = keyOf(idSecret, `${replyTo} ${correlationId}`, fields.routingKey, content)
    return alone.take(async () => {
      const failures = failuresOf.get(suspect) ?? 0
      if (failures >= MAX_FAILURES) throw new Error('RabbitMQ closes the channel whenever it gets the reply')
      if (failuresOf.size >= MAX_SUSPECTS) failuresOf.clear()
      failuresOf.set(suspect, failures + 1)
      await send()
      failuresOf.delete(suspect)
    }, closed)
  }
}
