/**
 * Requests and replies over ZMTP without ZeroMQ's library. It is compatible with REQ, REP, DEALER and ROUTER sockets in
 * any language. The library uses threads of its own, which is good for large amounts of data. But every single message
 * then wakes two threads on its way from one process to another, and that takes longer than all other work on the
 * message. Here, everything runs on the event loop.
 */
import { once } from 'node:events'
import { connect, createServer, Socket } from 'node:net'
import { everySecond } from '../../base/every-second.ts'
import { type ClientCredentials, isLogin, isSpare, keyOf } from '../credentials.ts'
import { admit } from '../descriptors.ts'
import { isFormerAddress } from '../former-addresses.ts'
import type { Gate } from '../gates.ts'
import { PORT_NAMES, type Port } from '../ports.ts'
import { closeWhenMoved, readUrl, routeTo } from './address.ts'
import { type OnFailed, Peer, type PeerEvents, type PeerOptions } from './peer.ts'
import type { PortLog } from './port-log.ts'
import type { Frames, Kind } from './wire.ts'

export type { Peer } from './peer.ts'
export type { Frames } from './wire.ts'

export type Reading = {
  onMessage(frames: Buffer[], peer: Peer): void
  /**
   * Called before each message. If it returns false, nothing more is read until `resume` is called. The kernels'
   * buffers then fill up, which slows the senders down.
   */
  isOpen?(): boolean
}

/** Takes some connections for itself, when their handshake has ended. They are read also while `isOpen` is false. */
export type Aside = Pick<Reading, 'onMessage'> & { takes(peer: Peer): boolean }

export type ListenOptions = Reading & {
  kind: Kind
  aside?: Aside | undefined
  /** Without a gate, the port is open to everybody. */
  gate?: Gate | undefined
  /** Hears of connections that fail, apart from the refusals of the gate. */
  log?: PortLog | undefined
  /** The largest frame that the other side may send. */
  frameBytes?: number
  /**
   * Whether to call `Peer.beat`. Not allowed if `isOpen` may return false: unread messages would then delay the signs
   * that the other side is alive.
   */
  heartbeats?: boolean
  /** See `PeerOptions`. */
  gathers?: boolean
  onOpen?(peer: Peer): void
  /** Called only for peers whose handshake had succeeded. */
  onClose?(peer: Peer): void
  /** The kernel has taken everything that was sent to a peer. */
  onDrained?(peer: Peer): void
}

export type Listener = {
  /** The address with the actual port. */
  readonly endpoint: string
  resume(): void
  /** Resolves when all connections are closed. @param lingerMs the time allowed for sending what is queued */
  close(lingerMs?: number): Promise<void>
}

/** A peer that does not read anything for this long, although data is waiting for it, is disconnected. */
const UNREAD_MS = 10_000
/** After a restart of the cluster, hundreds of clients connect at once. */
const BACKLOG = 1024
const KEEP_ALIVE = { noDelay: true, keepAlive: true, keepAliveInitialDelay: 10_000 }

/**
 * Listens for connections.
 * @param url `tcp://address:port`; port `*` means any free port
 * @throws errors like those of node:net, with `code` (EADDRINUSE, EACCES, EADDRNOTAVAIL …), `address` and `port`
 */
export async function listen(
  url: string,
  {
    kind,
    aside,
    gate,
    log,
    frameBytes,
    gathers = false,
    heartbeats = false,
    onOpen,
    onClose,
    onDrained,
    ...reading
  }: ListenOptions,
): Promise<Listener> {
  const reader = new Reader(reading)
  const options: PeerOptions = { kind, listens: true, gate, frameBytes, gathers }
  const peers = new Set<Peer>()
  const asideReader = aside && new Reader(aside)
  const taken = new WeakSet<Peer>()
  const events = {
    onOpen(peer: Peer) {
      if (heartbeats) peer.beat()
      if (aside?.takes(peer)) taken.add(peer)
      else onOpen?.(peer)
    },
    onDrained,
    ...log,
    onRefused: gate?.onRefused,
    onReadable: (peer: Peer) => (taken.has(peer) ? asideReader! : reader).add(peer),
    onClose(peer: Peer, wasOpen: boolean) {
      peers.delete(peer)
      reader.remove(peer)
      if (wasOpen && !taken.has(peer)) onClose?.(peer)
    },
  }
  gate?.onRemoved?.((publicKey) => {
    for (const peer of peers) if (peer.publicKey?.equals(publicKey)) peer.close()
  })
  // Those who connect again learn that the cluster is closed.
  gate?.door?.onClose(() => {
    for (const peer of peers) if (peer.publicKey === null) peer.close()
  })
  const use = gate === undefined || gate.port === 'clients' || gate.port === 'workers' ? 'clients' : 'cluster'
  const server = createServer(KEEP_ALIVE, (socket) => {
    if (admit(socket, use)) peers.add(new Peer(socket, options, events))
  })
  const { host, port } = readUrl(url)
  server.listen({ host, port, backlog: BACKLOG })
  await once(server, 'listening')
  // Errors such as too many open files are ignored: the client will connect again.
  server.on('error', () => {})
  const stopSweeping = everySecond(() => {
    const now = performance.now()
    for (const peer of peers) {
      if (now - peer.givenAt > UNREAD_MS) peer.fail(`it has read nothing for ${UNREAD_MS / 1000} s`)
      else if (peer.hasMessage) peer.ping()
    }
  })
  return {
    endpoint: `tcp://${host}:${(server.address() as { port: number }).port}`,
    resume: reader.resume,
    async close(lingerMs) {
      stopSweeping()
      const closed = new Promise((resolve) => server.close(resolve))
      for (const peer of peers) peer.close(lingerMs)
      await closed
    },
  }
}

export type DialOptions = Reading & {
  /** The identity of this side. */
  identity?: string
  /** With a key, the connection is encrypted, or does not open at all. A spare key is left out if it is refused. */
  credentials?: ClientCredentials | undefined
  /** The connection has no key or login, and the other side has said that it needs one. */
  onLoginNeeded?: (() => void) | undefined
  /** The kind of port that `url` must lead to. Only a connection with credentials names it to the other side. */
  port?: Port | undefined
  /** An attempt to connect has failed because of keys or the kind of port. Further attempts follow. */
  onRefused?(why: string, address: null): void
  /** The other side is not a socket that this one can talk to, or has broken the protocol. Further attempts follow. */
  onFailed?: OnFailed
  onNamed?: PeerEvents['onNamed']
  /** The largest frame that the other side may send. */
  frameBytes?: number
  /** As in `ListenOptions`. */
  heartbeats: boolean
  /** The connection is open. */
  onOpen?(): void
  /** A connection that was open has ended. Further attempts follow. */
  onLost?(): void
  /**
   * More can be sent: the connection has opened, the kernel has taken everything, or the connection has ended and its
   * queue was discarded.
   */
  onRoom?(): void
}

export type Connection = {
  readonly isOpen: boolean
  /** Bytes that the kernel has not taken yet. */
  readonly unsent: number
  /** Sends a message. Without a connection, the message is dropped. */
  send(frames: Frames): void
  /** See `Peer.hear`. */
  hear(limitMs: number): Promise<void>
  /** See `Peer`. */
  flush(): void
  flushEagerly(): void
  resume(): void
  /** @param lingerMs the time allowed for sending what is queued */
  close(lingerMs?: number): void
}

const FIRST_PAUSE_MS = 100
const LONGEST_PAUSE_MS = 1000
/** A process that ends may abandon a handshake or two. One that abandons this many in a row refuses them. */
const MAX_ABANDONED = 3

/** Connects as a DEALER, and reconnects whenever the connection ends. The other side need not be there yet. */
export function dial(
  url: string,
  {
    identity,
    credentials,
    port,
    frameBytes,
    heartbeats,
    onOpen,
    onLost,
    onRoom,
    onRefused,
    onFailed,
    onNamed,
    onLoginNeeded,
    ...reading
  }: DialOptions,
): Connection {
  const reader = new Reader(reading)
  const options: PeerOptions = { kind: 'DEALER', identity, port, frameBytes, url }
  if (isLogin(credentials)) options.login = credentials
  const spare = isSpare(credentials) ? credentials : undefined
  let isSpareRefused = false
  /** Whether this attempt has begun before the cluster was known to be closed. */
  let isUnaware = false
  let timer: NodeJS.Timeout | null = null
  let pause = FIRST_PAUSE_MS
  let peer: Peer
  let closed = false
  let wasOpen = false
  let abandoned = 0
  const events = {
    onOpen() {
      pause = FIRST_PAUSE_MS
      if (peer.needsLogin && isUnaware) return takeSpare()
      if (peer.needsLogin) onLoginNeeded?.()
      wasOpen = true
      abandoned = 0
      if (heartbeats) peer.beat()
      onOpen?.()
      onRoom?.()
    },
    onReadable: (readable: Peer) => reader.add(readable),
    onDrained: onRoom,
    onRefused(why: string) {
      if (spare !== undefined && options.credentials !== undefined) isSpareRefused = true
      else (onRefused ?? onFailed)?.(why, null)
    },
    onFailed,
    onNamed,
    onAbandoned() {
      // ZeroMQ's library hangs up on a wrong socket type, and gives no reason.
      if (port !== undefined && ++abandoned >= MAX_ABANDONED)
        onFailed?.(`meant for ${PORT_NAMES[port]}, but it hangs up in every handshake, as the proxy's ports do`, null)
    },
    onClose(ended: Peer) {
      if (closed || ended === replaced) return
      if (wasOpen) onLost?.()
      wasOpen = false
      onRoom?.()
      timer = setTimeout(open, pause).unref()
      pause = Math.min(2 * pause, LONGEST_PAUSE_MS)
    },
  }
  let replaced: Peer | undefined
  const takeSpare = (): void => {
    replaced = peer
    peer.isOpen = false
    peer.close()
    void spare!.take().then(() => closed || open())
  }
  const open = (): void => {
    options.credentials = isSpareRefused ? undefined : keyOf(credentials)
    isSpareRefused = false
    isUnaware = spare?.door.isClosed === false
    const isAvoided = port === 'peers' && isFormerAddress(url)
    const socket = isAvoided ? new Socket().destroy() : openSocket(url, (bytes) => made.copy(bytes))
    // A client needs no particular broker, and the name of a load balancer may change its addresses all the time.
    if (port === 'peers' || port === 'servers') closeWhenMoved(socket, url)
    const made = new Peer(socket, options, events)
    peer = made
  }
  open()
  return {
    get isOpen() {
      return peer.isOpen
    },
    get unsent() {
      return peer.unsent
    },
    send: (frames) => peer.send(frames),
    hear: (limitMs) => peer.hear(limitMs),
    flush: () => peer.flush(),
    flushEagerly: () => peer.flushEagerly(),
    resume: reader.resume,
    close(lingerMs) {
      closed = true
      if (timer !== null) clearTimeout(timer)
      peer.close(lingerMs)
    },
  }
}

/**
 * All outgoing connections read into this buffer, and received bytes are copied out of it. Otherwise Node would
 * allocate 64 KiB for each read, however few bytes arrive, and pass them through its streams. Node offers `onread` only
 * for outgoing connections.
 */
const ARRIVED = Buffer.allocUnsafeSlow(256 * 1024)

function openSocket(url: string, onBytes: (bytes: Buffer) => void): Socket {
  const callback = (size: number): boolean => {
    onBytes(ARRIVED.subarray(0, size))
    return true
  }
  const onread = { buffer: ARRIVED, callback }
  return connect({ ...routeTo(url), ...(url.startsWith('tcp://') && KEEP_ALIVE), onread })
}

/** The number of messages received before timers and other connections get their turn. */
const MESSAGES_PER_TURN = 256

/** Receives from many peers, one message from each in turn. So a peer that sends many messages delays only itself. */
class Reader {
  readonly #reading: Reading
  #queue: Peer[] = []
  /** The index of the first peer in the queue that is not handled yet. */
  #head = 0
  #isRunning = false
  #isScheduled = false

  constructor(reading: Reading) {
    this.#reading = reading
  }

  /** Adds a peer that has a message and is not in the queue. */
  add(peer: Peer): void {
    this.#queue.push(peer)
    if (!this.#isScheduled) this.resume()
  }

  /**
   * Removes a peer that has disconnected. While reading is stopped, its unread requests are discarded, since nobody
   * waits for the answers.
   */
  remove(peer: Peer): void {
    if (this.#reading.isOpen?.() !== false) return
    this.#queue = this.#queue.slice(this.#head).filter((one) => one !== peer)
    this.#head = 0
  }

  readonly resume = (): void => {
    if (this.#isRunning) return
    this.#isRunning = true
    const { isOpen, onMessage } = this.#reading
    let left = MESSAGES_PER_TURN
    while (this.#head < this.#queue.length && left > 0 && isOpen?.() !== false) {
      const peer = this.#queue[this.#head++]!
      const message = peer.receive()
      if (peer.hasMessage) this.#queue.push(peer)
      onMessage(message, peer)
      left--
    }
    if (this.#head === this.#queue.length || this.#head >= MESSAGES_PER_TURN) {
      this.#queue = this.#queue.slice(this.#head)
      this.#head = 0
    }
    this.#isRunning = false
    if (left === 0 && !this.#isScheduled) this.#schedule()
  }

  #schedule(): void {
    this.#isScheduled = true
    setImmediate(() => {
      this.#isScheduled = false
      this.resume()
    })
  }
}
