/** AMQP clients that publish with confirms and consume, and go to the next listener whenever they lose theirs. */
import { once } from 'node:events'
import { setTimeout as sleep } from 'node:timers/promises'
import amqp, { type ConfirmChannel } from 'amqplib'
import { waitFor } from '../wait.ts'

const LIMIT_MS = 120_000

export type AmqpLoad = {
  /** Resolves when so many more messages are confirmed. */
  more(count: number): Promise<unknown>
  /** Fails unless both queues deliver every confirmed message. @returns their number */
  finish(): Promise<number>
}

/** One queue is consumed all the time, and the other keeps its messages until the end. */
export function startAmqpLoad(urls: readonly string[]): AmqpLoad {
  const confirmed: string[] = []
  const received = { live: new Set<string>(), kept: new Set<string>() }
  let phase: 'sending' | 'draining' | 'done' = 'sending'
  let sent = 0
  const keep = async (first: number, work: (channel: ConfirmChannel) => Promise<unknown>): Promise<void> => {
    for (let turn = first; phase !== 'done'; await sleep(100)) {
      const connection = await amqp.connect(urls[turn++ % urls.length]!, { timeout: 5000 }).catch(() => null)
      if (connection === null) continue
      try {
        const channel = (await connection.on('error', () => {}).createConfirmChannel()).on('error', () => {})
        for (const queue of Object.keys(received)) await channel.assertQueue(queue)
        await Promise.race([work(channel), once(channel, 'close')])
      } catch {
        // The listener is lost.
      }
      void connection.close().catch(() => {})
    }
  }
  const untilDone = async (): Promise<void> => {
    while (phase !== 'done') await sleep(100)
  }
  const consume = (queue: keyof typeof received): Promise<void> =>
    keep(1, async (channel) => {
      await channel.prefetch(100)
      await channel.consume(queue, (message) => {
        received[queue].add(message!.content.toString())
        channel.ack(message!)
      })
      await untilDone()
    })
  const publish = async (channel: ConfirmChannel): Promise<void> => {
    for (; phase === 'sending'; await sleep(40)) {
      const text = String(++sent)
      for (const queue of Object.keys(received)) channel.sendToQueue(queue, Buffer.from(text), { persistent: true })
      await channel.waitForConfirms()
      confirmed.push(text)
    }
    await untilDone()
  }
  const clients = [consume('live'), keep(0, publish), keep(2, publish)]
  return {
    more(count) {
      const goal = confirmed.length + count
      return waitFor(() => confirmed.length >= goal, 'more AMQP confirms', LIMIT_MS)
    },
    async finish() {
      phase = 'draining'
      clients.push(consume('kept'))
      const missing = (): string[] => confirmed.filter((text) => !received.live.has(text) || !received.kept.has(text))
      await waitFor(
        () => missing().length === 0,
        () => `the confirmed messages ${missing()}`,
        LIMIT_MS,
      )
      phase = 'done'
      await Promise.all(clients)
      return confirmed.length
    },
  }
}
