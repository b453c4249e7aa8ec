/** Declares the queues of requests so that the old programs and every version of RabbitMQ accept them. */
import type { ChannelModel } from 'amqplib'
import type { Logger } from '../../platform/logger/logger.ts'
import { reasonOf, withChannel } from './channels.ts'

/** AMQP's codes for a declaration that the user may not make, and for one that differs from the existing queue. */
const ACCESS_REFUSED = 403
const PRECONDITION_FAILED = 406

/** Whether RabbitMQ has refused a queue because it is not durable. It closes the whole connection for that. */
export const demandsDurable = (error: unknown): boolean => String(error).includes('transient_nonexcl_queues')

/** Creates a queue. If it exists already, it is used as it is. */
export async function declareQueue(
  connection: ChannelModel,
  queue: string,
  durable: boolean,
  logger: Logger,
): Promise<void> {
  try {
    await withChannel(connection, (channel) => channel.assertQueue(queue, { durable }))
  } catch (error) {
    const { code } = error as { code?: number }
    if (code !== PRECONDITION_FAILED && code !== ACCESS_REFUSED) throw error
    await withChannel(connection, (channel) => channel.checkQueue(queue)).catch(() => Promise.reject(error))
    logger.warn({ queue, why: reasonOf(error) }, 'somebody else has declared a queue; using it as it is')
  }
}
