/** Connections and channels as scopes: work runs while they are open, and they are closed when the work ends. */
import type { EventEmitter } from 'node:events'
import type { ChannelModel, ConfirmChannel, Options } from 'amqplib'
import { aborted } from '../../platform/base/waiting.ts'

type Closable = EventEmitter & { close(): Promise<void> }

/**
 * Runs work on a connection or a channel, and closes it afterwards.
 * @param work gets a signal that is aborted when the connection or channel is closed
 * @throws the error of the work, or the reason why RabbitMQ or the network has closed it earlier
 */
export async function whileOpen<T>(opened: Closable, work: (closed: AbortSignal) => Promise<T>): Promise<T> {
  const closed = new AbortController()
  opened.on('error', (error) => closed.abort(error))
  opened.on('close', (error) => closed.abort(error ?? new Error('closed by RabbitMQ')))
  const lost = aborted(closed.signal)
  try {
    return await Promise.race([work(closed.signal), lost.then(() => Promise.reject(closed.signal.reason))])
  } finally {
    // `close` never settles if the connection breaks meanwhile.
    await Promise.race([opened.close().catch(() => {}), lost])
    closed.abort()
  }
}

/** RabbitMQ closes a channel at the first error, so each piece of work gets its own. */
export async function withChannel<T>(
  connection: ChannelModel,
  work: (channel: ConfirmChannel, closed: AbortSignal) => Promise<T>,
): Promise<T> {
  const channel = await connection.createConfirmChannel()
  return whileOpen(channel, (closed) => work(channel, closed))
}

/** Publishes a message. @returns whether RabbitMQ has confirmed it */
export const publish = (
  channel: ConfirmChannel,
  exchange: string,
  key: string,
  text: string,
  options: Options.Publish,
): Promise<boolean> =>
  new Promise((resolve) => channel.publish(exchange, key, Buffer.from(text), options, (error) => resolve(!error)))

/** RabbitMQ's own words in an error of amqplib, or the error of the network. */
export function reasonOf(error: unknown): string {
  const { message, code } = error as NodeJS.ErrnoException
  // amqplib drops the reason why a virtual host cannot be opened.
  if (message.includes('Expected ConnectionOpenOk'))
    return 'the virtual host does not exist, or the user may not use it'
  return /with message "(.*)"$/s.exec(message)?.[1] ?? (message || String(code))
}
