/** Takes the requests of one queue. Each is carried out, then answered, and only then acknowledged. */
import type { ChannelModel, ConfirmChannel, ConsumeMessage } from 'amqplib'
import { aborted, endedBy } from '../../platform/base/waiting.ts'
import type { ThrottledWarn } from '../../platform/logger/throttled-warnings.ts'
import { type Handler, keyOf } from '../services/request.ts'
import { withChannel } from './channels.ts'
import type { SendReply } from './replies.ts'

export type ConsumerOptions = {
  queue: string
  idSecret: Buffer
  handler: Handler
  sendReply: SendReply
  warn: ThrottledWarn
  /** When it is aborted, the consumer takes no more requests and finishes those that it has. */
  stopping: AbortSignal
  onReady(): void
}

/** The requests of one queue that an AMQP gateway holds at a time. The rest stays in RabbitMQ, for the others. */
const PREFETCH = 32

/** Consumes until `stopping`. @throws if the channel is closed or the queue is deleted */
export const consume = (connection: ChannelModel, options: ConsumerOptions): Promise<void> =>
  withChannel(connection, async (channel, closed) => {
    const ended = endedBy(options.stopping, closed)
    const running = new Set<Promise<void>>()
    await channel.prefetch(PREFETCH)
    const { consumerTag } = await channel.consume(options.queue, (message) => {
      if (message === null) return ended.abort()
      const work = serve(channel, closed, message, options)
        // Only a channel that is closing fails here, and RabbitMQ then delivers the request again.
        .catch(() => {})
        .finally(() => running.delete(work))
      running.add(work)
    })
    options.onReady()
    await aborted(ended.signal)
    closed.throwIfAborted()
    await channel.cancel(consumerTag)
    await Promise.all(running)
    if (!options.stopping.aborted) throw new Error('the queue was deleted')
  })

async function serve(
  channel: ConfirmChannel,
  signal: AbortSignal,
  message: ConsumeMessage,
  options: ConsumerOptions,
): Promise<void> {
  const { queue, handler, sendReply, warn } = options
  const { content: body, properties } = message
  const key = keyOf(options.idSecret, properties.correlationId || properties.messageId, queue, body)
  const wantsReply = Boolean(properties.replyTo)
  let onSent = (): void => {}
  const sent = new Promise<void>((resolve) => {
    onSent = resolve
  })
  try {
    const reply = await handler({ body, contentType: properties.contentType, wantsReply, key, signal, sent })
    if (reply !== null && wantsReply) await sendReply(channel, signal, message, reply)
    channel.ack(message)
  } catch (error) {
    // It would fail again, so it does not go back to the queue. A dead-letter exchange gets it, if the queue has one.
    channel.reject(message, false)
    warn('rejected a request that cannot be answered', { queue, id: key, why: String(error) })
  } finally {
    onSent()
  }
}
