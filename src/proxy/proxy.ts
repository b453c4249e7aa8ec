/** The proxy's sockets and timers. The rules are in forward.ts. */
import { measure } from '../platform/metrics/measure.ts'
import type { Config } from '../platform/process/config.ts'
import type { Logger } from '../platform/process/logger.ts'
import { bindSocket, createSocket, createSocketWriter, readLoop, watchPeers } from '../platform/sockets/sockets.ts'
import { Forward } from './forward.ts'

export type ProxyConfig = Pick<Config, 'bindHost' | 'proxyInPort' | 'proxyOutPort'>

/** The number of publications, of up to 0.5 MiB each, queued for one subscriber. A slower subscriber misses some. */
const SUBSCRIBER_QUEUE = 1000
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

export type Proxy = {
  /** Its Lamport clock. */
  readonly clock: number
  stop(): void
}

export async function startProxy(config: ProxyConfig, logger: Logger): Promise<Proxy> {
  const publishers = createSocket('xsub', {
    receiveHighWaterMark: READ_AHEAD,
    maxMessageSize: PUBLICATION_BYTES,
  })
  // Subscribers send only subscriptions. ZeroMQ disconnects a client that sends a longer frame, before the frame takes
  // any memory.
  const subscribers = createSocket('xpub', {
    sendHighWaterMark: SUBSCRIBER_QUEUE,
    maxMessageSize: SUBSCRIPTION_BYTES,
  })
  const down = createSocketWriter(subscribers)
  const up = createSocketWriter(publishers)
  const forward = new Forward({
    logger,
    toSubscribers: (frames) => down.send(frames),
    toPublishers: (frames) => up.send(frames),
  })
  const connections = { publishers: 0, subscribers: 0 }
  measure(() => ({ connections, publications_total: forward.forwarded, topics: forward.topics }))
  watchPeers(publishers, (count) => {
    connections.publishers = count
    logger.info({ publishers: count }, 'publishers')
  })
  watchPeers(subscribers, (count) => {
    connections.subscribers = count
    logger.debug({ subscribers: count }, 'subscribers')
  })
  const host = `tcp://${config.bindHost}`
  const input = await bindSocket(publishers, `${host}:${config.proxyInPort}`)
  const output = await bindSocket(subscribers, `${host}:${config.proxyOutPort}`)
  logger.info({ publishers: input, subscribers: output }, 'forwarding')

  // If the output is busy, reading pauses. That never takes long, because XPUB drops messages for slow subscribers
  // instead of blocking.
  void readLoop(publishers, (frames) => forward.publication(frames), {
    pause: () => (down.queued > 1 ? down.drained() : null),
  })
  void readLoop(subscribers, (frames) => forward.subscription(frames))
  const timer = setInterval(() => forward.summarise(), SUMMARY_MS)
  return {
    get clock() {
      return forward.clock
    },
    stop() {
      clearInterval(timer)
      forward.summarise()
      publishers.close()
      subscribers.close()
    },
  }
}
