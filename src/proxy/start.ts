/** Starts the proxy: its sockets and timers. The rules are in forward.ts. */

import { everySecond } from '../platform/base/every-second.ts'
import { clusterGate } from '../platform/net/gates.ts'
import { bindGuarded } from '../platform/net/libzmq/guarded.ts'
import { readLoop, SocketWriter } from '../platform/net/libzmq/sockets.ts'
import { shareKeys } from '../platform/net/share-keys.ts'
import type { RoleContext } from '../platform/process/role.ts'
import { Forward } from './forward.ts'
import { bindPort } from './relay.ts'
import { bindSubscribers } from './subscribers.ts'

/** The number of publications read ahead from each publisher. */
const READ_AHEAD = 200
/**
 * The maximum size of a publication. The servers' messages to each other, which pass through here if somebody
 * subscribes to them, are larger than others.
 */
const PUBLICATION_BYTES = 4 << 20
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
    toSubscribers: (frames) => subscribers.send(frames),
    onClosed: () => context.door.close(),
    toPublishers: (frames) => up.send(frames),
  })
  const gate = clusterGate(context, 'publishers')
  const publishers = await bindPort(context, { port: config.proxyInPort, use: 'cluster', gate }, (binding) =>
    bindGuarded('xsub', {
      ...binding,
      receiveHighWaterMark: READ_AHEAD,
      maxMessageSize: PUBLICATION_BYTES,
      onPeers(count) {
        connections.publishers = count
        forward.rollCall.setPublishers(count)
        logger.info({ publishers: count }, 'publishers')
        onPublishers?.(count)
      },
    }),
  )
  const subscribers = await bindSubscribers(context, keys?.list, (count) => {
    connections.subscribers = count
    logger.debug({ subscribers: count }, 'subscribers')
  })
  // No subscription may be dropped. The socket never blocks, so this queue empties at once.
  const up = new SocketWriter(publishers.socket, { maxQueued: Number.POSITIVE_INFINITY })
  if (onPublishers === undefined) forward.rollCall.hold(SERVERS_CONNECT_MS)
  measure(() => ({ connections, publications_total: forward.forwarded, topics: forward.topics }))
  const endpoints = { publishers: publishers.endpoint, subscribers: subscribers.endpoint }
  logger.tell('info', 'forwarding', endpoints)

  // If the output is busy, reading pauses. That never takes long, because XPUB drops messages for slow subscribers
  // instead of blocking.
  void readLoop(publishers.socket, (frames) => forward.publication(frames), { pause: subscribers.drained })
  subscribers.read((frames) => forward.subscription(frames))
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
