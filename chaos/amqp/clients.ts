/** Publishers and consumers with amqplib. Each connects to either listener, again and again, and fills the ledger. */
import type { Channel, ConfirmChannel, ConsumeMessage } from 'amqplib'
import { isDoneWithin } from '../../src/platform/base/done-within.ts'
import { aborted, endedBy, pause } from '../../src/platform/base/waiting.ts'
import type { Chance } from '../chance.ts'
import { READY_LIMIT_MS } from '../fault.ts'
import {
  type Answer,
  bodyOf,
  type ConsumerChannel,
  DEAD_LETTERS,
  type Delivery,
  FANOUT,
  GREETINGS,
  type Ledger,
  type PublisherChannel,
  QUEUES,
} from './ledger.ts'
import { type Link, openLink } from './topology.ts'

const PUBLISHERS = 3
const CONSUMERS_OF_A_QUEUE = 2
const BEAT_MS = 50
const MOST_IN_A_BEAT = 8
/** Publishers wait while so many messages lack a confirm or a delivery. The model knows no backlog in the files. */
const MOST_OPEN = 2000
const PREFETCHES = [1, 10, 50, 200]
const LONGEST_LIFE_MS = 5000
const AGAIN_MS = 100
/** The shares of deliveries that are requeued, rejected, and kept until the channel ends. */
const SHARES = { requeue: 0.1, reject: 0.1, keep: 0.02 }

export type Clients = {
  ledger: Ledger
  /** Errors of channels, which no fault explains. */
  failures: readonly string[]
  longestWithoutDeliveryMs(): number
  /** The consumers then open their last channels, on which they ack all that is left. */
  stopPublishers(): Promise<void>
  stopConsumers(): Promise<void>
}

export function startClients(urls: readonly string[], chance: Chance): Clients {
  const ledger: Ledger = { publishers: [], consumers: [] }
  const failures: string[] = []
  const [publishing, consuming] = [new AbortController(), new AbortController()]
  const delivered = new Map<string, Set<string>>(QUEUES.map((queue) => [queue, new Set()]))
  let [time, confirmed, unconfirmed] = [0, 0, 0]
  let [deliveredAt, longestGapMs] = [performance.now(), 0]

  const hasRoom = (): boolean =>
    FANOUT.queues.every((queue) => unconfirmed + confirmed - delivered.get(queue)!.size < MOST_OPEN)

  /** Lets a client use one channel after the other. It keeps its connection half of the time. */
  async function live(stop: AbortSignal, use: (channel: ConfirmChannel, link: Link) => Promise<void>): Promise<void> {
    while (!stop.aborted) {
      const link = await openLink(chance.pick(urls)).catch(() => null)
      if (link === null) await pause(AGAIN_MS, stop)
      else
        try {
          do {
            const channel = await link.connection.createConfirmChannel()
            channel.on('error', ({ message }: Error) => failures.push(message))
            await use(channel, link)
          } while (!stop.aborted && chance.next() < 0.5)
        } catch {
          // The connection has ended.
        } finally {
          link.drop()
        }
    }
  }

  /** Half of the channels are closed in order. The others lose their connection, with whatever is on its way. */
  async function end(channel: Channel, link: Link): Promise<void> {
    if (chance.next() < 0.5) throw new Error('the connection is dropped')
    await Promise.race([channel.close(), aborted(link.ended)])
    link.ended.throwIfAborted()
  }

  async function publish(channel: ConfirmChannel, link: Link): Promise<void> {
    const record: PublisherChannel = { name: `publisher-${ledger.publishers.length}`, sent: 0, confirmed: [] }
    ledger.publishers.push(record)
    let open = 0
    const count = (change: number): void => {
      open += change
      unconfirmed += change
    }
    try {
      const until = performance.now() + chance.between(0, 2 * LONGEST_LIFE_MS)
      while (performance.now() < until && !publishing.signal.aborted) {
        link.ended.throwIfAborted()
        for (let left = Math.floor(chance.between(0, MOST_IN_A_BEAT + 1)); left > 0 && hasRoom(); left--) {
          const index = record.sent++
          count(1)
          channel.publish(FANOUT.exchange, '', Buffer.from(bodyOf(record.name, index)), {}, (error) => {
            if (open > 0) count(-1)
            if (error) return
            record.confirmed.push(index)
            confirmed++
          })
        }
        await pause(BEAT_MS, link.ended)
      }
      await end(channel, link)
    } finally {
      count(-open)
    }
  }

  function chooseAnswer(queue: string): Answer | null {
    if (publishing.signal.aborted) return 'ack'
    if (chance.next() < SHARES.keep) return null
    if (chance.next() < SHARES.requeue) return 'requeue'
    return queue === DEAD_LETTERS.from && chance.next() < SHARES.reject ? 'reject' : 'ack'
  }

  async function consume(queue: string, channel: ConfirmChannel, link: Link): Promise<void> {
    const name = `consumer-${ledger.consumers.length}`
    const record: ConsumerChannel = { name, queue, deliveries: [], closedAt: null }
    ledger.consumers.push(record)
    channel.sendToQueue(GREETINGS, Buffer.from(name))
    await channel.waitForConfirms()

    let isOpen = true
    const take = (message: ConsumeMessage | null): void => {
      if (message === null) return void failures.push(`${name} was cancelled`)
      const [body, { redelivered }] = [message.content.toString(), message.fields]
      const delivery: Delivery = { body, redelivered, at: ++time, answer: null }
      record.deliveries.push(delivery)
      delivered.get(queue)!.add(body)
      longestGapMs = Math.max(longestGapMs, performance.now() - deliveredAt)
      deliveredAt = performance.now()
      const answer = (): void => {
        if (!isOpen || link.ended.aborted) return
        delivery.answer = chooseAnswer(queue)
        try {
          if (delivery.answer === 'ack') channel.ack(message)
          else if (delivery.answer !== null) channel.nack(message, false, delivery.answer === 'requeue')
        } catch {
          // The listener is closing the connection.
          delivery.answer = null
        }
      }
      setTimeout(answer, chance.between(0, 20))
    }
    try {
      const isLast = publishing.signal.aborted
      await channel.prefetch(isLast ? PREFETCHES.at(-1)! : chance.pick(PREFETCHES))
      await channel.consume(queue, take)
      const over = endedBy(link.ended, isLast ? consuming.signal : publishing.signal)
      await (isLast ? aborted(over.signal) : pause(chance.between(0, LONGEST_LIFE_MS), over.signal))
      over.abort()
    } finally {
      isOpen = false
    }
    await end(channel, link)
    record.closedAt = ++time
  }

  const publishers = Array.from({ length: PUBLISHERS }, () => live(publishing.signal, publish))
  const consumers = QUEUES.flatMap((queue) =>
    Array.from({ length: CONSUMERS_OF_A_QUEUE }, () =>
      live(consuming.signal, (channel, link) => consume(queue, channel, link)),
    ),
  )
  const stop = async (controller: AbortController, lives: Promise<void>[]): Promise<void> => {
    controller.abort()
    if (!(await isDoneWithin(Promise.all(lives), READY_LIMIT_MS))) throw new Error('a client still waits for a reply')
  }
  return {
    ledger,
    failures,
    longestWithoutDeliveryMs: () => longestGapMs,
    stopPublishers: () => stop(publishing, publishers),
    stopConsumers: () => stop(consuming, consumers),
  }
}
