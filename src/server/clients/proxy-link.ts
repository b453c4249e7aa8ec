/**
 * A server's connection to one proxy. ZeroMQ's library cannot name a cluster in its handshake, so the proxy names its
 * own in a subscription (proxy/naming.ts). Each proxy has its own socket, so that a foreign one can be left out.
 */

import { everySecond } from '../../platform/base/every-second.ts'
import { keepConnected } from '../../platform/net/libzmq/retry.ts'
import { createSocket, readLoop, SocketWriter } from '../../platform/net/libzmq/sockets.ts'
import { meet, ownCluster } from '../../platform/net/own-cluster.ts'
import { isFounded, mayPublish } from '../../protocol/belonging.ts'
import { encode } from '../../protocol/msgpack/codec.ts'
import { INBOX_PREFIX } from '../../protocol/route.ts'
import { CLOSED_FRAME, clusterOfTopic } from '../../protocol/topics.ts'
import type { ServerContext } from '../context.ts'
import { createSubscriptions } from './subscriptions.ts'

/** The maximum size of any frame received here: a subscription, or a handshake with the longest identity. */
const LONGEST_FRAME = 1024
/**
 * The number of messages queued for a proxy. A slower one misses some. ZeroMQ learns late what has left, so only half
 * of this is sure to be free: enough for the publications of one step.
 */
const QUEUE = 4000
const LINGER_MS = 500
/** ZeroMQ's library does not say which of the two it is. The other side's log does. */
const REFUSED =
  'a connection for publications was refused: it did not reach the port for publishers, or the keys differ'

export type ProxyLink = {
  /** Whether the proxy has a subscriber for a topic, and is not foreign. */
  wants(topic: string): boolean
  send(topic: string, body: Uint8Array): void
  close(): void
}

type Events = {
  /** As for `mayPublish`. */
  atOwnRef(): string | null
  onSignal(topic: string): void
  isClosed(): boolean
}

export function connectProxy({ warn, clusterKey }: ServerContext, url: string, events: Events): ProxyLink {
  const socket = createSocket('xpub', { sendHighWaterMark: QUEUE, maxMessageSize: LONGEST_FRAME, linger: LINGER_MS })
  const writer = new SocketWriter(socket)
  let naming = { topic: '', cluster: '' }
  /** Saves the comparison for each publication. A server never changes its cluster. */
  let isOwn = false
  const isForeign = (): boolean =>
    !isOwn && naming.cluster !== '' && !mayPublish(ownCluster(), naming.cluster, events.atOwnRef())
  const send = (topic: string, body: Uint8Array): void => {
    // The messages to an inbox are sealed.
    if (
      !writer.send(events.isClosed() && !topic.startsWith(INBOX_PREFIX) ? [topic, body, CLOSED_FRAME] : [topic, body])
    )
      warn('dropped a publication: the queue is full')
  }
  const compare = (): void => {
    const { topic, cluster } = naming
    isOwn = isFounded(cluster) && cluster === ownCluster()
    if (topic === '') return
    meet({ cluster, port: 'publishers', address: url })
    // So the proxy can log a foreign server, and knows whether its own cluster still runs.
    send(topic, encode({ cluster: ownCluster() }))
  }
  const { take, wanted } = createSubscriptions((topic) => {
    const cluster = clusterOfTopic(topic)
    if (cluster === null) return send(topic, encode({}))
    naming = { topic, cluster }
    compare()
  }, events.onSignal)
  // The pauses between attempts do not grow, so a proxy that starts has its servers before it confirms subscriptions.
  socket.reconnectMaxInterval = 0
  keepConnected(socket, clusterKey.credentials, () => warn(REFUSED, { url }))([url])
  void readLoop(socket, (frames) => take(frames[0]!))
  const stopComparing = everySecond(compare)
  return {
    wants: (topic) => wanted(topic) && !isForeign(),
    send,
    close() {
      stopComparing()
      writer.close()
      socket.close()
    },
  }
}
