/** A sender and the consumers of some queues, on a connection each: over AMQP, or with Compasso's library. */
import { randomUUID } from 'node:crypto'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { type Channel, connect, type Message as Delivery, type Options } from 'amqplib'
import type { CompassoTarget } from '../drivers/compasso.ts'
import type { Message } from './messages.ts'
import type { Load, QueueType } from './rows.ts'

export type Receiver = {
  /** The message is acked when the result resolves, or at once if that is null. */
  receive(queue: string, id: string, body: Buffer): Promise<void> | null
  fail(error: Error): void
}

export type Link = {
  /** Resolves when the message is confirmed. */
  send(queue: string, message: Message): Promise<unknown>
  close(): Promise<unknown>
}

export type OpenLink = (queues: readonly string[], load: Load, receiver: Receiver) => Promise<Link>

const REPLY_TO = randomUUID()
/** Python sends 32 bits, where amqplib would choose 8. */
const ZERO = { '!': 'int', value: 0 }

export const overAmqp =
  (url: string, type: QueueType): OpenLink =>
  async (queues, { prefetch, bodies }, { receive, fail }) => {
    const sending = await connect(url, { noDelay: true })
    const consuming = await connect(url, { noDelay: true })
    const sender = await sending.createConfirmChannel()
    const consumer = await consuming.createChannel()
    for (const emitter of [sending, consuming, sender, consumer] as NodeJS.EventEmitter[]) emitter.on('error', fail)
    const ack = bodies === 'short' ? ackOncePerTurn(consumer, fail) : (delivery: Delivery) => consumer.ack(delivery)
    await consumer.prefetch(prefetch)
    for (const queue of queues) {
      await sender.assertQueue(queue, { arguments: type === 'quorum' ? { 'x-queue-type': type } : {} })
      await consumer.consume(queue, (delivery) => {
        if (delivery === null) return fail(new Error(`the consumer of ${queue} was cancelled`))
        const { properties, content } = delivery
        const held = receive(queue, properties.headers?.id ?? JSON.parse(content.toString()).id, content)
        if (held === null) ack(delivery)
        else held.then(() => ack(delivery)).catch(fail)
      })
    }
    return {
      send: (queue, message) =>
        new Promise<void>((resolve, reject) => {
          sender.sendToQueue(queue, message.body, propertiesOf(message), (error) => (error ? reject(error) : resolve()))
        }),
      // A connection's close could overtake its channel's last acks.
      close: () => consumer.close().finally(() => Promise.all([sending.close(), consuming.close()])),
    }
  }

/** This is the fastest way to ack short messages, and Compasso's library gathers its outcomes too. */
function ackOncePerTurn(channel: Channel, fail: Receiver['fail']): (delivery: Delivery) => void {
  let last: Delivery | null = null
  const ackAll = (): void => {
    try {
      channel.ack(last!, true)
    } catch (error) {
      fail(error as Error)
    }
    last = null
  }
  return (delivery) => {
    if (last === null) setImmediate(ackAll)
    last = delivery
  }
}

function propertiesOf({ id, headers }: Message): Options.Publish {
  if (headers === undefined) return { persistent: true }
  return {
    persistent: true,
    contentType: 'application/json',
    contentEncoding: 'utf-8',
    priority: 0,
    correlationId: id,
    replyTo: REPLY_TO,
    headers: { ...headers, retries: ZERO, replaced_task_nesting: ZERO },
  }
}

/** Uses the library of the version that is measured. */
export const natively =
  ({ root, broker }: CompassoTarget): OpenLink =>
  async (queues, { prefetch }, { receive, fail }) => {
    const path = pathToFileURL(join(root, 'dist/src/client/client.js')).href
    const library: typeof import('../../src/client/client.ts') = await import(path)
    const sender = library.connect({ broker })
    const consumer = library.connect({ broker })
    await Promise.all(queues.map((queue) => sender.call('queue.set', { queue })))
    const handles = new Map(queues.map((queue) => [queue, sender.queue(queue)]))
    const workers = queues.map((queue) =>
      consumer.work<{ id?: string }>(queue, { concurrency: prefetch }, ({ meta, payload }) => {
        return receive(queue, String(meta?.id ?? payload.id), Buffer.from(JSON.stringify(payload))) ?? undefined
      }),
    )
    for (const { done } of workers) done.catch(fail)
    return {
      send: (queue, { payload, headers }) => handles.get(queue)!.add(payload, headers && { meta: headers }),
      async close() {
        await Promise.all(workers.map((worker) => worker.stop()))
        await Promise.all([sender.close(), consumer.close()])
      },
    }
  }
