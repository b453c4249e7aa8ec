/** The port for subscribers. */
import type { KeyList } from '../platform/keys/list.ts'
import { clientGate } from '../platform/net/gates.ts'
import { bindGuarded } from '../platform/net/libzmq/guarded.ts'
import { readLoop, SocketWriter } from '../platform/net/libzmq/sockets.ts'
import { createPortLog } from '../platform/net/zmtp/port-log.ts'
import type { RoleContext } from '../platform/process/role.ts'
import { type Binding, bindPort } from './relay.ts'

/**
 * The number of messages, of about 64 KiB at most, queued for one subscriber. A slower subscriber misses some. ZeroMQ
 * learns late what has left, so only half of this is sure to be free for a burst.
 */
const SUBSCRIBER_QUEUE = 4000
/** The maximum size of a frame from a subscriber: a subscription, or a handshake with the longest identity. */
const SUBSCRIPTION_BYTES = 1024
/** ZeroMQ ends connections in the background. Nothing is sent for this long after the cluster has closed. */
const ENDING_MS = 100

export type Subscribers = {
  endpoint: string
  send(frames: Uint8Array[]): void
  /** Null unless the output is busy. */
  drained(): Promise<void> | null
  read(onSubscription: (frames: Buffer[]) => void): void
  close(): void
}

type OnPeers = (count: number) => void

export async function bindSubscribers(
  context: RoleContext,
  keys: KeyList | undefined,
  onPeers: OnPeers,
): Promise<Subscribers> {
  const gate = keys && clientGate(context, keys, 'subscribers')
  const port = context.config.proxyOutPort
  return bindPort(context, { port, use: 'clients', gate }, (binding) => bindOne(context, binding, onPeers))
}

async function bindOne(
  context: RoleContext,
  binding: Binding,
  onPeers: OnPeers,
): Promise<Subscribers & { moveTo(url: string): string }> {
  // Subscribers send only subscriptions. ZeroMQ disconnects a client that sends a longer frame, before the frame takes
  // any memory.
  const { socket, endpoint, moveTo, close } = await bindGuarded('xpub', {
    ...binding,
    log: createPortLog(context.logger, 'the port for subscribers'),
    sendHighWaterMark: SUBSCRIBER_QUEUE,
    maxMessageSize: SUBSCRIPTION_BYTES,
    onPeers,
  })
  const writer = new SocketWriter(socket)
  let isEndingGuests = false
  binding.gate?.door?.onClose(() => {
    isEndingGuests = true
    setTimeout(() => (isEndingGuests = false), ENDING_MS).unref()
  })
  return {
    endpoint,
    send: (frames) => void (isEndingGuests || writer.send(frames)),
    drained: () => (writer.queued > 1 ? writer.drained() : null),
    read: (onSubscription) => void readLoop(socket, onSubscription),
    moveTo,
    close,
  }
}
