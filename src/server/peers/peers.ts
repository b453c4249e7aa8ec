/**
 * The connections to the other servers. A server connects to every other server that it knows of, to send it messages
 * and to hear its broadcasts. So a server that was left out, and gets no messages from `ref`, still hears the others.
 * If a server's address is unknown, messages to it use the connection that it has made itself. Any message may get
 * lost; then it is sent again. If a direct link fails, messages go through the proxy too (route/).
 */

import { createDelayedBroadcasts, MAX_DELAY_MS } from '../../core/writes/delayed-broadcasts.ts'
import { trace } from '../../platform/logger/trace.ts'
import { clusterGate } from '../../platform/net/gates.ts'
import { createPortLog } from '../../platform/net/zmtp/port-log.ts'
import { type Connection, dial, type Frames, listen, type Peer } from '../../platform/net/zmtp/zmtp.ts'
import { encode } from '../../protocol/msgpack/codec.ts'
import {
  type Endpoint,
  type Instance,
  type Rank,
  type ReplicaMessage,
  replicaEnvelope,
} from '../../protocol/replica.ts'
import { type ServerContext, withClusterKey } from '../context.ts'
import { hasNoLinks, overNetwork } from '../faults.ts'
import { MESSAGE_BYTES, type Receivers, receiveMessage } from './receive.ts'
import type { ProxyAccess } from './route/carrier.ts'
import { createRoute } from './route/route.ts'

/**
 * The maximum number of unsent bytes for a server or a tool. Further messages are dropped, and the other side asks
 * again.
 */
const MAX_UNSENT = 16 << 20
const LINGER_MS = 500

export type PeersOptions = Receivers & {
  url: string
  /** The way to the second route. With `isOnlyRoute`, messages take no other. */
  proxies?: ProxyAccess & { isOnlyRoute: boolean }
  /** Another server can be reached, or can no longer be reached on any route. */
  onReach?(server: Instance, isReached: boolean): void
  /**
   * Answers a request from a tool, from a program in another language, or from a server that cannot start yet.
   * @returns the reply's body
   */
  onRequest(body: Buffer): Promise<Uint8Array>
}

/** With `soon`, all other servers get the message a few milliseconds later (core/writes/delayed-broadcasts.ts). */
type Urgency = { soon: readonly Instance[] | null; isAck: boolean }

export type Peers = {
  /** The endpoint on which this server listens for the others. */
  readonly endpoint: string
  send(to: Instance, message: ReplicaMessage): void
  /** Sends an encoded message of another kind. */
  sendBody(to: Instance, body: Uint8Array): void
  /** Broadcasts an encoded message. */
  sendAll(body: Uint8Array, urgency?: Urgency): void
  /** Whether no other server is listed or listens, so that `sendAll` would reach nobody. */
  isAlone(): boolean
  /** Gives all sent messages to the kernel now. Call this before something that takes long. */
  flush(): void
  /** Sets the list of the other servers. */
  update(endpoints: ReadonlyMap<Instance, Endpoint>): void
  /** The ranks of the servers whose messages go through the proxy. */
  throughProxy(): Rank[]
  close(): Promise<void>
}

/**
 * A server's first message to another: an empty frame, which asks for the other's broadcasts. Each further one is a
 * ping, and is answered with the same.
 */
const LISTENING = [Buffer.alloc(0)]

type Channel = { url: string; connection: Connection }

export async function createPeers(context: ServerContext, options: PeersOptions): Promise<Peers> {
  const { instance, time, warn } = context
  const receiveBody = overNetwork((body) => receiveMessage(body, options, warn))
  const receive = (frames: Buffer[]): void => receiveBody(frames[0]!)
  const isOnlyRoute = options.proxies?.isOnlyRoute ?? false
  const isDirect = (): boolean => !isOnlyRoute && !hasNoLinks()
  const route = createRoute(context, {
    proxies: options.proxies,
    isOnlyRoute,
    ping: (to) => isDirect() && put(channels.get(to)?.connection, LISTENING),
    onReach: (server, isReached) => options.onReach?.(server, isReached),
    onBody: overNetwork((body) => trace.throughProxy(() => receiveMessage(body, options, warn))),
  })
  /** The connections made by others, by identity, and those of them that want broadcasts. */
  const callers = new Map<string, Peer>()
  const listeners = new Set<Peer>()
  const listener = await listen(options.url, {
    kind: 'ROUTER',
    gate: clusterGate(context, 'peers'),
    log: createPortLog(context.logger, 'the peer channel'),
    frameBytes: MESSAGE_BYTES,
    onOpen: (peer) => callers.set(peer.identity.toString(), peer),
    onClose(peer) {
      listeners.delete(peer)
      const name = peer.identity.toString()
      if (callers.get(name) === peer) callers.delete(name)
    },
    onMessage(frames, peer) {
      const isEmpty = frames.length === 1 && frames[0]!.length === 0
      if (isEmpty && !listeners.has(peer)) listeners.add(peer)
      else if (frames.length === 1 && !isDirect()) return
      else if (isEmpty) put(peer, LISTENING)
      else if (frames.length === 1) receive(frames)
      else if (frames.at(-2)!.length !== 0) warn('dropped a message on the peer channel')
      else void options.onRequest(frames.at(-1)!).then((reply) => put(peer, [...frames.slice(0, -1), reply]))
    },
  })
  const channels = new Map<Instance, Channel>()
  let listed = 0
  const open = (to: Instance, url: string): Channel => {
    const connection: Connection = dial(url, {
      ...withClusterKey(context, url, 'peers'),
      identity: instance,
      heartbeats: true,
      frameBytes: MESSAGE_BYTES,
      onOpen() {
        connection.send(LISTENING)
        if (isDirect()) route.heard(to)
      },
      onLost: () => route.closed(to),
      onMessage(frames) {
        if (!isDirect()) return
        route.heard(to)
        if (frames.length > 1 || frames[0]!.length > 0) receive(frames)
      },
    })
    return { url, connection }
  }
  const sendTo = overNetwork((body, to: Instance) => {
    if (isDirect()) put(channels.get(to)?.connection ?? callers.get(to), [body])
    route.send(to, body)
  })
  const late = createDelayedBroadcasts<Peer, Uint8Array>(
    (peer, body) => put(peer, [body]),
    () => setTimeout(late.release, MAX_DELAY_MS).unref(),
  )
  const sendToAll = overNetwork((body, { soon, isAck }: Urgency) => {
    for (const peer of isDirect() ? listeners : []) {
      const isSoon = soon === null || soon.some((server) => callers.get(server) === peer)
      late.pass(peer, body, { isAck, isSoon })
    }
    route.send(null, body, isAck)
  })

  return {
    endpoint: listener.endpoint,
    send: (to, message) => sendTo(encode(replicaEnvelope(message, time.now())), to),
    sendBody: (to, body) => sendTo(body, to),
    sendAll: (body, urgency = { soon: null, isAck: false }) => sendToAll(body, urgency),
    isAlone: () => listed + listeners.size === 0,
    flush() {
      for (const peer of listeners) peer.flush()
    },
    update(endpoints) {
      listed = endpoints.size
      for (const [to, { url, connection }] of channels) {
        if (endpoints.get(to)?.peer === url) continue
        channels.delete(to)
        connection.close()
      }
      for (const [to, { peer }] of endpoints) if (!isOnlyRoute && !channels.has(to)) channels.set(to, open(to, peer))
      route.update(endpoints.keys())
    },
    throughProxy: route.ranks,
    close() {
      late.release()
      route.close()
      for (const { connection } of channels.values()) connection.close(LINGER_MS)
      return listener.close(LINGER_MS)
    },
  }
}

function put(to: Connection | Peer | undefined, frames: Frames): void {
  if (to !== undefined && to.unsent < MAX_UNSENT) to.send(frames)
}
