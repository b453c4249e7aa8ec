/**
 * Creates the sockets of ZeroMQ's library. (Requests and replies do not use the library; see zmtp.ts.)
 * It sets every option whose default is dangerous: message size, high-water marks, keep-alive, connection time limits,
 * linger.
 */
import type { Context, Dealer, Socket, Subscriber, XPublisher, XSubscriber } from 'zeromq'
import { LIMITS } from '../../../protocol/limits.ts'
import { requireNative } from '../../base/native.ts'
import type { Credentials } from '../../keys/pair.ts'
import { needsIpv6 } from '../zmtp/address.ts'
import { noteOpen } from './open.ts'

export { watchPeers } from './peers.ts'
export { type ReadOptions, readLoop } from './reader.ts'
export { type Frames, SocketWriter } from './writer.ts'

export type SocketKinds = {
  dealer: Dealer
  sub: Subscriber
  xpub: XPublisher
  xsub: XSubscriber
}
export type SocketKind = keyof SocketKinds
const CLASSES = { dealer: 'Dealer', sub: 'Subscriber', xpub: 'XPublisher', xsub: 'XSubscriber' } as const

export type SocketOptions = {
  /** Default: the library's global one. */
  context?: Context
  /** The largest accepted frame, bytes. A peer that sends a larger one is disconnected. Default LIMITS.frameBytes. */
  maxMessageSize?: number
  /** The maximum number of messages queued to, and from, each peer. Default 1,000. Subscriptions have no limit. */
  sendHighWaterMark?: number
  receiveHighWaterMark?: number
  /** How long a closed socket keeps trying to send queued messages, ms. Default 0. */
  linger?: number
  /** Whether peers of ZMTP 1.0 and 2.0 are accepted. The library then takes any stray bytes for such a peer. */
  takesOldVersions?: boolean
}

/**
 * Creates a socket. An XPUB drops messages for a slow peer, and disconnects a peer that reads nothing for UNREAD_MS
 * while messages are waiting for it.
 */
export function createSocket<K extends SocketKind>(kind: K, options: SocketOptions = {}): SocketKinds[K] {
  const { sendHighWaterMark = HIGH_WATER_MARK } = options
  const Class = zeromq()[CLASSES[kind]] as new (options: object) => SocketKinds[K]
  const socket = new Class({ ...common(options), ...(kind !== 'dealer' && UNREAD) })
  setSendHighWaterMark(socket, kind === 'sub' || kind === 'xsub' ? NO_MARK : sendHighWaterMark)
  noteOpen(socket)
  return socket
}

/**
 * Binds a socket.
 * @param url `tcp://address:port`; port `*` means any free port
 * @returns the endpoint with the actual port
 * @throws errors like those of node:net, with `code` (EADDRINUSE, EACCES, EADDRNOTAVAIL …), `address` and `port`
 */
export async function bindSocket(socket: Socket, url: string): Promise<string> {
  try {
    await socket.bind(url)
  } catch (error) {
    const { code } = error as NodeJS.ErrnoException
    const [, address, port] = /^tcp:\/\/(.*):(\d+)$/.exec(url) ?? []
    throw Object.assign(new Error(`${url}: ${code}`), { code, address, port: Number(port) })
  }
  return socket.lastEndpoint ?? url
}

/** Connects a new socket. With credentials, each connection is encrypted, or does not open at all. */
export function connectSocket(
  socket: Socket,
  urls: string | readonly string[],
  credentials: Credentials | undefined,
): void {
  if (credentials !== undefined) Object.assign(socket, curveOptions(credentials))
  for (const url of [urls].flat()) connectTo(socket, url)
}

/** The option `ipv6` is set for each address, because with it a name would lead to its IPv6 address. */
export function connectTo(socket: Socket, url: string): void {
  // zeromq.js prints a warning if an option is set on a socket that has a connection.
  if (socket.ipv6 !== needsIpv6(url)) socket.ipv6 = needsIpv6(url)
  socket.connect(url)
}

export const curveOptions = ({ serverKey, publicKey, secretKey }: Credentials) => ({
  curveServerKey: keyOption(serverKey),
  curvePublicKey: keyOption(publicKey),
  curveSecretKey: keyOption(secretKey),
})

/** The library takes a key as 32 bytes too, although its types allow only text. */
export const keyOption = (key: Buffer): string => key as unknown as string

/**
 * The kernel detects dead connections; the times are seconds. ZMTP heartbeats must stay off. If a connection breaks while its
 * queue is full, as after a pause or a laptop's sleep, the next heartbeat makes libzmq 4.3.5 abort the process with
 * `Assertion failed: !_io_error`.
 */
const KEEP_ALIVE = { tcpKeepalive: 1, tcpKeepaliveIdle: 1, tcpKeepaliveInterval: 1, tcpKeepaliveCount: 3 }

/**
 * How long a peer may leave data unread, ms. It is set as TCP_USER_TIMEOUT, which also detects a process that hangs:
 * its kernel still answers, but takes no more data.
 */
const UNREAD_MS = 10_000
const UNREAD = { tcpMaxRetransmitTimeout: UNREAD_MS }

export const ZAP_DOMAIN = 'compasso'

const common = (options: SocketOptions) => ({
  // With a ZAP domain, libzmq refuses peers that do not speak ZMTP 3. Without one, anything that opens a TCP connection
  // and writes some bytes, such as `GET /`, becomes a peer without a handshake, and a dealer sends it a share of the
  // requests.
  ...(options.takesOldVersions !== true && { zapDomain: ZAP_DOMAIN }),
  ...(options.context && { context: options.context }),
  maxMessageSize: options.maxMessageSize ?? LIMITS.frameBytes,
  receiveHighWaterMark: options.receiveHighWaterMark ?? HIGH_WATER_MARK,
  linger: options.linger ?? 0,
  ...KEEP_ALIVE,
  handshakeInterval: 5000,
  connectTimeout: 2000,
  reconnectInterval: 100,
  reconnectMaxInterval: 1000,
  // After a restart of the cluster, hundreds of clients connect at once.
  backlog: 1024,
})

const HIGH_WATER_MARK = 1000
/**
 * Subscriptions are messages, and ZeroMQ drops them in silence at the high-water mark for sending, also when it repeats
 * them all on a new connection. So the sockets that send them have no such mark.
 */
const NO_MARK = 0
const ZMQ_SNDHWM = 23

/** zeromq.js has no property for this option on a SUB socket. */
function setSendHighWaterMark(socket: Socket, messages: number): void {
  const native = socket as unknown as { setInt32Option(option: number, value: number): void }
  native.setInt32Option(ZMQ_SNDHWM, messages)
}

// The library is loaded with the first socket, because a client that only sends requests never needs it.
export const zeromq = (): typeof import('zeromq') => requireNative('zeromq')
