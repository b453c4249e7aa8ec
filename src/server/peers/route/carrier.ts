/** Carries sealed messages and calls to other servers through the proxies (protocol/route.ts). */
import type { Subscriber } from 'zeromq'
import type { ClientCredentials } from '../../../platform/net/credentials.ts'
import { keepConnected } from '../../../platform/net/libzmq/retry.ts'
import { createSocket, readLoop } from '../../../platform/net/libzmq/sockets.ts'
import { encode, tryDecode } from '../../../protocol/msgpack/codec.ts'
import { type Instance, isRank, type Rank } from '../../../protocol/replica.ts'
import { callTopic, inboxOf, readSealed, readSignal } from '../../../protocol/route.ts'
import type { Publisher } from '../../clients/publisher.ts'
import type { ServerContext } from '../../context.ts'
import { MESSAGE_BYTES } from '../receive.ts'
import { CALLS, type Call } from './choice.ts'
import { createJoiner, cutUp } from './pieces.ts'
import { createSealer } from './sealing.ts'

export type ProxyAccess = {
  rank: Rank
  publisher: Pick<Publisher, 'publish' | 'onSignal'>
  /** Undefined if the proxies' port for subscribers is open to everybody. */
  credentials: ClientCredentials | undefined
  /** Reports the addresses of that port, now and whenever they change. @returns a function that ends this */
  follow(onUrls: (urls: readonly string[]) => void): () => void
}

export type CarrierEvents = {
  onBody(body: Buffer): void
  onCall(from: Instance, rank: Rank, call: Call): void
  onAbsent(server: Instance, proxy: string): void
  onLeft(server: Instance): void
  /** Receives the number of connected proxies. */
  onProxies(count: number): void
}

export type Carrier = {
  send(to: Instance, body: Uint8Array): void
  call(to: Instance, call: Call): void
  /** Releases what is kept of the messages of all other servers. */
  keepOnly(isKept: (server: Instance) => boolean): void
  close(): void
}

const CALL_BYTES = 3

export function openCarrier(context: ServerContext, access: ProxyAccess, events: CarrierEvents): Carrier {
  const { instance, clusterKey, warn, clock, time } = context
  const { rank, publisher } = access
  const messages = createSealer(clusterKey, instance, 'message')
  const calls = createSealer(clusterKey, instance, 'call')
  const joiner = createJoiner()
  const socket = subscribe(inboxOf(instance))
  // The publisher reports a proxy that refuses the key.
  const stopFollowing = access.follow(keepConnected(socket, access.credentials, () => {}, events.onProxies))

  void readLoop(socket, ([, body]) => {
    const sealed = body === undefined ? null : readSealed(tryDecode(body))
    const piece = sealed === null ? 'forged' : messages.open(sealed)
    if (piece === 'old') return
    if (piece === 'forged') return warn('dropped a message from the proxy that no server of this cluster has sealed')
    const whole = joiner.take(sealed!.instance, sealed!.number, piece)
    if (whole !== null) events.onBody(whole)
  })
  const takeSignal = (topic: string): void => {
    const signal = socket.closed ? null : readSignal(topic)
    if (signal?.type === 'left') return events.onLeft(signal.server as Instance)
    if (signal?.to !== instance) return
    if (signal.type === 'absent') return events.onAbsent(signal.server as Instance, signal.proxy)
    const content = calls.open(signal.sealed)
    if (typeof content === 'string' || content.length < CALL_BYTES) return
    const [call, caller] = [CALLS[content[0]!], content.readUInt16BE(1)]
    if (call !== undefined && isRank(caller)) events.onCall(signal.sealed.instance, caller, call)
  }
  // A new proxy's first answer may come in the same turn as the news of its connection, which must be counted first.
  publisher.onSignal((topic) => setImmediate(takeSignal, topic))

  return {
    send(to, body) {
      if (body.length > MESSAGE_BYTES) return warn('dropped a message that is too large', { bytes: body.length })
      for (const piece of cutUp(body)) {
        const data = { rank, timestamp: time.now(), clock: clock.now, ...messages.seal(to, ...piece) }
        publisher.publish(inboxOf(to), encode({ service: 'sealed', data }))
      }
    },
    call(to, call) {
      if (socket.closed) return
      const topic = callTopic(to, calls.seal(to, Uint8Array.of(CALLS.indexOf(call), rank >> 8, rank & 0xff)))
      socket.subscribe(topic)
      socket.unsubscribe(topic)
    },
    keepOnly: joiner.keepOnly,
    close() {
      stopFollowing()
      socket.close()
    },
  }
}

function subscribe(inbox: string): Subscriber {
  // The limit is that of the proxy, because ZeroMQ would not connect again after a larger frame.
  const socket = createSocket('sub', { maxMessageSize: MESSAGE_BYTES })
  // Otherwise calls would pile up for a proxy that is down.
  socket.immediate = true
  socket.reconnectMaxInterval = 0
  socket.subscribe(inbox)
  return socket
}
