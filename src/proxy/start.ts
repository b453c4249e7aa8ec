/** Starts the proxy: its sockets and timers. The rules are in forward.ts. */

import { everySecond } from '../platform/base/every-second.ts'
import { clientGate, clusterGate } from '../platform/net/gates.ts'
import { bindGuarded } from '../platform/net/libzmq/guarded.ts'
import { readLoop, SocketWriter } from '../platform/net/libzmq/sockets.ts'
import { shareKeys } from '../platform/net/share-keys.ts'
import { createPortLog } from '../platform/net/zmtp/port-log.ts'
import type { RoleContext } from '../platform/process/role.ts'
import { Forward } from './forward.ts'

/**
 * The number of messages, of about 64 KiB at most, queued for one subscriber. A slower subscriber misses some. ZeroMQ
 * learns late what has left, so only half of this is sure to be free for a burst.
 */
const SUBSCRIBER_QUEUE = 4000
/** The number of publications read ahead from each publisher. */
const READ_AHEAD = 200
/**
 * The maximum size of a publication. The servers' messages to each other, which pass through here if somebody
 * subscribes to them, are larger than others.
 */
const PUBLICATION_BYTES = 4 << 20
/** The maximum size of a frame from a subscriber: a subscription, or a handshake with the longest identity. */
const SUBSCRIPTION_BYTES = 1024
const SUMMARY_MS = 5000
/** The time in which running servers find a proxy that has just started. No subscription is confirmed before. */
const SERVERS_CONNECT_MS = 500

/**
 * @param onPublishers gets the number of publishers after every change. It is for a caller that waits for the servers
 *   before it lets anybody subscribe, so the proxy then confirms subscriptions from the start.
 * @returns the endpoints that it has bound
 */
export async function startProxy(
  context: RoleContext,
  onPublishers?: (count: number) => void,
): Promise<{ publishers: string; subscribers: string }> {
  const { config, logger, onStop, setHealth, setClock, measure } = context
  const keys = await shareKeys(context, 'proxy')
  const connections = { publishers: 0, subscribers: 0 }
  const forward = new Forward({
    logger,
    toSubscribers: (frames) => down.send(frames),
    toPublishers: (frames) => up.send(frames),
  })
  const publishers = await bindGuarded('xsub', {
    url: `tcp://${config.bindHost}:${config.proxyInPort}`,
    gate: clusterGate(context, 'publishers'),
    receiveHighWaterMark: READ_AHEAD,
    maxMessageSize: PUBLICATION_BYTES,
    onPeers(count) {
      connections.publishers = count
      forward.rollCall.setPublishers(count)
      logger.info({ publishers: count }, 'publishers')
      onPublishers?.(count)
    },
  })
  // Subscribers send only subscriptions. ZeroMQ disconnects a client that sends a longer frame, before the frame takes
  // any memory.
  const subscribers = await bindGuarded('xpub', {
    url: `tcp://${config.bindHost}:${config.proxyOutPort}`,
    gate: clientGate(context, keys?.list, 'subscribers'),
    log: createPortLog(logger, 'the port for subscribers'),
    sendHighWaterMark: SUBSCRIBER_QUEUE,
    maxMessageSize: SUBSCRIPTION_BYTES,
    onPeers(count) {
      connections.subscribers = count
      logger.debug({ subscribers: count }, 'subscribers')
    },
  })
  const down = new SocketWriter(subscribers.socket)
  // No subscription may be dropped. The socket never blocks, so this queue empties at once.
  const up = new SocketWriter(publishers.socket, { maxQueued: Number.POSITIVE_INFINITY })
  if (onPublishers === undefined) forward.rollCall.hold(SERVERS_CONNECT_MS)
  measure(() => ({ connections, publications_total: forward.forwarded, topics: forward.topics }))
  const endpoints = { publishers: publishers.endpoint, subscribers: subscribers.endpoint }
  logger.tell('info', 'forwarding', endpoints)

  // If the output is busy, reading pauses. That never takes long, because XPUB drops messages for slow subscribers
  // instead of blocking.
  void readLoop(publishers.socket, (frames) => forward.publication(frames), {
    pause: () => (down.queued > 1 ? down.drained() : null),
  })
  void readLoop(subscribers.socket, (frames) => forward.subscription(frames))
  const timer = setInterval(() => forward.summarise(), SUMMARY_MS)
  setClock(() => forward.clock)
  onStop(() => {
    clearInterval(timer)
    forward.summarise()
    publishers.close()
    subscribers.close()
  })
  forward.naming.review()
  onStop(everySecond(() => forward.naming.review()))
  setHealth(true)
  return endpoints
}
