/**
 * The socket on which the broker and ref take requests. Every client has an identity, chosen by itself or assigned
 * here, and replies are sent to that identity.
 *
 * Limits: replies for clients that read slowly are queued here. If the queues have too many bytes, new replies are
 * dropped. A client that reads nothing at all is disconnected (zmtp.ts).
 */

import { fitBudget } from '../../base/budgets.ts'
import type { Gate } from '../gates.ts'
import type { PortLog } from './port-log.ts'
import { type Aside, type Frames, listen, type Peer } from './zmtp.ts'

export type FrontOptions = {
  url: string
  gate?: Gate | undefined
  log?: PortLog | undefined
  aside?: Aside | undefined
  /** See `Reading`. */
  isOpen?(): boolean
  /** Called with `[identity, …]`. */
  onMessage(frames: Buffer[], hasKey: boolean, peer: Peer): void
  /** Called when a client's connection has closed, or a new one has taken its identity. */
  onClose?(identity: Buffer): void
  /** Called when a connection has opened. */
  onBegin?(peer: Peer): void
  /** Called once for each connection that has closed, also if a new one has its identity. */
  onEnd?(peer: Peer): void
  /** Called for every reply that is dropped. */
  onDrop(): void
}

export type Front = {
  readonly endpoint: string
  /** The number of connected clients. */
  readonly clients: number
  /** Whether a client is connected. */
  has(identity: Buffer): boolean
  /** Sends a reply `[identity, …]`. */
  send(frames: Frames): void
  resume(): void
  close(lingerMs: number): Promise<void>
}

/** The maximum size of the queue for one client. */
const CLIENT_BYTES = 4 << 20
/** Below this size, a client's queue is ignored, and the limits are not checked. */
const FREE_BYTES = 16 * 1024
const IDENTITY_BYTES = 5

export async function createFront(options: FrontOptions): Promise<Front> {
  const { url, gate, log, onMessage, onClose, onBegin, onEnd, onDrop, ...reading } = options
  const clients = new Map<string, Peer>()
  let lastNumber = 0
  /** Assigned identities have ZeroMQ's own form: a zero byte and a number. */
  const nextIdentity = (): Buffer => {
    const identity = Buffer.alloc(IDENTITY_BYTES)
    identity.writeUInt32BE(++lastNumber, 1)
    return identity
  }
  const hasRoom = (client: Peer): boolean => {
    if (client.unsent < FREE_BYTES) return true
    let all = 0
    for (const { unsent } of clients.values()) all += unsent
    return client.unsent < CLIENT_BYTES && all < fitBudget('unsentReplies')
  }
  const { endpoint, resume, close } = await listen(url, {
    kind: 'ROUTER',
    gate,
    log,
    ...reading,
    onMessage: (frames, peer) => onMessage([peer.identity, ...frames], peer.publicKey !== null, peer),
    onOpen(client) {
      onBegin?.(client)
      // A peer that chooses an identity gets its replies. Behind a closed gate, only the cluster's processes may do that.
      const mayChoose =
        gate === undefined || gate.door?.isClosed === false || client.publicKey?.equals(gate.pair.publicKey)
      // A chosen identity in the form of the assigned ones could be that of another client.
      const looksAssigned = client.identity.length === IDENTITY_BYTES && client.identity[0] === 0
      if (client.identity.length === 0 || looksAssigned || !mayChoose) client.identity = nextIdentity()
      const key = keyOf(client.identity)
      // A client that returns under its own identity replaces its old, half-open connection.
      clients.get(key)?.fail('a new connection has the same identity')
      if (clients.has(key)) onClose?.(client.identity)
      clients.set(key, client)
    },
    onClose(client) {
      onEnd?.(client)
      const key = keyOf(client.identity)
      if (clients.get(key) !== client) return
      clients.delete(key)
      onClose?.(client.identity)
    },
  })
  return {
    endpoint,
    get clients() {
      return clients.size
    },
    has: (identity) => clients.has(keyOf(identity)),
    resume,
    close,
    send([identity, ...frames]) {
      const client = clients.get(keyOf(identity!))
      if (client !== undefined && hasRoom(client)) client.send(frames)
      else onDrop()
    },
  }
}

const keyOf = (identity: Uint8Array): string => (identity as Buffer).toString('latin1')
