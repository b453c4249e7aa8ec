/** A program for RabbitMQ that has several addresses, and tries the next when its connection ends or is refused. */
import { setTimeout as sleep } from 'node:timers/promises'
import { type ConfirmChannel, connect } from 'amqplib'

const QUEUE = 'messages'
const AGAIN_MS = 100

export type Publisher = {
  /** Resolves when a message is confirmed. */
  publish(): Promise<void>
  close(): Promise<void>
}

export function createPublisher(addresses: readonly string[], body: Buffer): Publisher {
  let connection: Awaited<ReturnType<typeof connect>> | undefined
  let channel: ConfirmChannel | undefined
  let attempts = 0
  const open = async (): Promise<ConfirmChannel> => {
    connection = (await connect(`amqp://${addresses[attempts++ % addresses.length]}`)).on('error', () => {})
    const opened = (await connection.createConfirmChannel()).on('error', () => {})
    await opened.assertQueue(QUEUE)
    return opened
  }
  return {
    async publish() {
      for (; ; await sleep(AGAIN_MS)) {
        try {
          channel ??= await open()
          channel.sendToQueue(QUEUE, body, { persistent: true })
          return await channel.waitForConfirms()
        } catch {
          channel = undefined
        }
      }
    },
    close: async () => connection?.close().catch(() => {}),
  }
}
