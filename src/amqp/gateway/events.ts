/**
 * Copies the publications of all channels to a topic exchange, in order and at least once. One AMQP gateway does it,
 * and the others stand by. The position that it has reached is kept in RabbitMQ, so that any of them can continue.
 * A queue that refuses an event misses it.
 */
import type { ChannelModel, ConfirmChannel } from 'amqplib'
import type { WaitOptions } from '../../client/calls/requests.ts'
import type { Client } from '../../client/client.ts'
import { wholeItem } from '../../client/large/whole-item.ts'
import { type Item, type Page, readPage, watchFloor } from '../../client/subscriptions/pages.ts'
import { endedBy, pause } from '../../platform/base/waiting.ts'
import type { Logger } from '../../platform/logger/logger.ts'
import { EVENTS_EXCHANGE } from '../../protocol/forwarding.ts'
import { LIMITS } from '../../protocol/limits.ts'
import { eventOf, POLL_MS } from '../services/events.ts'
import { publish, withChannel } from './channels.ts'

/** An empty queue. Its exclusive consumer is the AMQP gateway that copies. */
const LOCK_QUEUE = 'compasso.events.lock'
/** A queue that keeps only its newest message: the position up to which everything is copied. */
const POSITION_QUEUE = 'compasso.events.position'
/** A virtual host may have quorum queues as its default, which ignore that a consumer is exclusive. */
const CLASSIC = { durable: true, arguments: { 'x-queue-type': 'classic' } }

const STANDBY_MS = 1000
/** RabbitMQ closes the channel for a message above its `max_message_size`. Once may have another cause. */
const MOST_TRIES = 2

export type EventsOptions = {
  client: Client
  logger: Logger
  stopping: AbortSignal
  /** How often each large event has been sent without an answer. It outlives the channel. */
  unanswered: Map<number, number>
  onReady(): void
}

/** Copies or stands by until `stopping`. */
export const copyEvents = (
  connection: ChannelModel,
  { client, logger, stopping, unanswered, onReady }: EventsOptions,
): Promise<void> =>
  withChannel(connection, async (channel, closed) => {
    const ended = endedBy(stopping, closed)
    const { signal } = ended
    const options: WaitOptions = { keepsLarge: true, deadlineMs: Infinity, signal }
    const read = async (after: number | null): Promise<Page> => {
      const limit = after === null ? 1 : LIMITS.historyItems
      return withLargeAlone(readPage(await client.call('publications', { after, limit }, options), after))
    }
    const publishLarge = async (item: Item): Promise<boolean> => {
      const tries = unanswered.get(item.n) ?? 0
      const event = tries < MOST_TRIES ? await wholeItem(client.call, item, options) : { ...item, message: '' }
      if (event === null) return true
      if (tries >= MOST_TRIES) logger.warn({ n: item.n }, 'RabbitMQ refuses a large event, so it gets only a preview')
      unanswered.set(item.n, tries + 1)
      const isConfirmed = await publishEvent(channel, event as Item)
      if (!closed.aborted) unanswered.clear()
      return isConfirmed
    }
    await channel.assertExchange(EVENTS_EXCHANGE, 'topic', { durable: true })
    while ((await channel.assertQueue(LOCK_QUEUE, CLASSIC)).consumerCount > 0) {
      onReady()
      await pause(STANDBY_MS, signal)
      signal.throwIfAborted()
    }
    const onMessage = (message: unknown): void => {
      if (message === null) ended.abort(new Error(`the queue ${LOCK_QUEUE} was deleted`))
    }
    await channel.consume(LOCK_QUEUE, onMessage, { exclusive: true, noAck: true })

    let newest = await read(null)
    while (newest.stale) newest = await pause(POLL_MS.latest, signal).then(() => read(null))
    // A saved position beyond the newest one belongs to a cluster whose data was deleted.
    let position = Math.min((await loadPosition(channel)) ?? Infinity, newest.upTo)
    await savePosition(channel, position)
    onReady()

    const checkFloor = watchFloor((after, floor) =>
      logger.warn({ after, floor }, `some publications have expired before they were copied to ${EVENTS_EXCHANGE}`),
    )
    for (let pollMs = POLL_MS.soonest; ;) {
      const page = await read(position)
      checkFloor(page, position)
      const { items, upTo, more } = page
      const confirmed = await Promise.all(
        items.map((item) => (item.large === undefined ? publishEvent(channel, item) : publishLarge(item))),
      )
      closed.throwIfAborted()
      // RabbitMQ does not say which queue is full or down. A retry would go to all subscribers, and hold them up.
      const refused = items.filter((_, index) => !confirmed[index]).map(({ n }) => n)
      if (refused.length > 0)
        logger.warn(
          { first: refused[0], last: refused.at(-1) },
          `a queue that is bound to ${EVENTS_EXCHANGE} has refused events`,
        )
      position = upTo
      if (items.length > 0) await savePosition(channel, position)
      pollMs = items.length > 0 ? POLL_MS.soonest : Math.min(2 * pollMs, POLL_MS.latest)
      if (!more) await pause(pollMs, signal)
    }
  })

/** A large event gets a page to itself, so only one is in memory, and no other event is repeated with it. */
function withLargeAlone(page: Page): Page {
  const index = page.items.findIndex(({ large }) => large !== undefined)
  if (index < 0 || page.items.length === 1) return page
  const items = page.items.slice(0, Math.max(1, index))
  return { ...page, items, upTo: items.at(-1)!.n, more: true }
}

function publishEvent(channel: ConfirmChannel, item: Item): Promise<boolean> {
  const { routingKey, text, ...properties } = eventOf(item)
  return publish(channel, EVENTS_EXCHANGE, routingKey, text, { ...properties, persistent: true })
}

async function loadPosition(channel: ConfirmChannel): Promise<number | null> {
  await channel.assertQueue(POSITION_QUEUE, { ...CLASSIC, maxLength: 1 })
  const message = await channel.get(POSITION_QUEUE)
  if (message === false) return null
  channel.reject(message, true)
  const text = message.content.toString()
  return /^\d+$/.test(text) ? Number(text) : null
}

const savePosition = (channel: ConfirmChannel, position: number): Promise<boolean> =>
  publish(channel, '', POSITION_QUEUE, String(position), { persistent: true })
