/**
 * Sockets of ZeroMQ's library that require a key. The library does the CURVE handshake, and asks a ZAP handler
 * (rfc.zeromq.org/spec/27) whether the key may enter. If there is no handler, it lets every key in, unless
 * `zapEnforceDomain` is set.
 */
import type { Context, Reply, Socket } from 'zeromq'
import { StartError } from '../../base/start-error.ts'
import type { Gate } from '../gates.ts'
import type { PortLog } from '../zmtp/port-log.ts'
import { watchPeers } from './peers.ts'
import {
  bindSocket,
  createSocket,
  keyOption,
  type SocketKind,
  type SocketKinds,
  type SocketOptions,
  ZAP_DOMAIN,
  zeromq,
} from './sockets.ts'

export type BindOptions = SocketOptions & {
  url: string
  /** Undefined if the port is open to everybody. */
  gate: Gate | undefined
  /** Hears of failed handshakes at an open port, as far as the library reports them. */
  log?: PortLog
  /** Called with the number of peers after every change. */
  onPeers?(count: number): void
  /** Called for each new connection, before its handshake. */
  onAccept?(): void
}

export type Bound<K extends SocketKind> = {
  socket: SocketKinds[K]
  /** The address with the actual port. */
  endpoint: string
  /** Null without a gate. While it does not answer, no handshake succeeds. */
  handler: Reply | null
  /** Ends all connections, and listens at `url` instead. @returns the new endpoint  @throws if it cannot bind */
  moveTo(url: string): string
  close(): void
}

const BIND_AGAIN_MS = 20
const FAILURES: Record<string, string> = {
  ERR_ZMTP_MECHANISM_MISMATCH:
    'it has a key or a password, but this port takes keys only with ACCESS=keys, or once the cluster has users',
  EAGAIN: 'it did not finish the handshake in time',
}

/** If a context were collected before the monitor of its closed socket has ended, the process could never end. */
const contexts: Context[] = []

/** @throws {StartError} unless this build of the library can keep a port closed */
export function requireEnforcement({ curve, draft }: { curve?: boolean; draft?: boolean }): void {
  if (curve && draft) return
  throw new StartError(
    'this build of zeromq cannot enforce keys: it needs CURVE and the draft API; npm ci installs one',
  )
}

/** Creates a socket and binds it behind a gate. @throws as `bindSocket` and `requireEnforcement` */
export async function bindGuarded<K extends SocketKind>(
  kind: K,
  { url, gate, log, onPeers, onAccept, ...options }: BindOptions,
): Promise<Bound<K>> {
  let endpoint: string
  let isBound = true
  const move = (socket: Socket, to: string): string => {
    socket.bindSync(to)
    const old = endpoint
    endpoint = socket.lastEndpoint!
    if (isBound) socket.disconnect(old)
    isBound = true
    return endpoint
  }
  const noteOpenFailure = ({ error }: { error: Error }): void => {
    const code = 'code' in error ? String(error.code) : ''
    // A look at the port, as the commands take, ends with one of these.
    if (code !== 'EPIPE' && code !== 'ECONNRESET')
      log?.onFailed(FAILURES[code] ?? `its handshake failed: ${code}`, null)
  }
  // An unknown peer that passes for a subscriber gets only what everybody may read.
  const openOptions = { ...options, takesOldVersions: kind === 'xpub' }
  if (gate === undefined) {
    const socket = createSocket(kind, openOptions)
    watchPeers(socket, onPeers, noteOpenFailure, onAccept)
    endpoint = await bindSocket(socket, url)
    return { socket, endpoint, handler: null, moveTo: (to) => move(socket, to), close: () => socket.close() }
  }
  const { capability, Context, Reply } = zeromq()
  requireEnforcement(capability)
  // A handler is asked about all sockets of its context, so each gate has a context of its own.
  const context = new Context()
  contexts.push(context)
  const handler = new Reply({ context, linger: 0 })
  await handler.bind('inproc://zeromq.zap.01')
  const entered = new Set<string>()
  void answerAll(handler, gate, entered)

  const isOpen = (): boolean => gate.door?.isClosed === false
  const beginsOpen = isOpen()
  const socket = createSocket(kind, { ...(beginsOpen ? openOptions : options), context })
  const requireKeys = (): void => {
    socket.zapDomain = ZAP_DOMAIN
    socket.zapEnforceDomain = true
    socket.curveServer = true
    socket.curveSecretKey = keyOption(gate.pair.secretKey)
  }
  if (!beginsOpen) requireKeys()
  watchPeers(
    socket,
    onPeers,
    (failure) => {
      if (isOpen()) return noteOpenFailure(failure)
      // The handler never hears of these: the mechanism or the server's key is wrong.
      if (failure.type === 'handshake:error:protocol') gate.onRefused('it has no key of this cluster', null)
    },
    onAccept,
  )
  endpoint = await bindSocket(socket, url)

  // The library cannot end a single connection. Unbinding ends all, and those who still have a key connect again.
  const bindAgain = (): void => {
    try {
      if (!socket.closed && !isBound) socket.bindSync(endpoint)
      isBound = true
    } catch {
      // The library releases the port in the background.
      setTimeout(bindAgain, BIND_AGAIN_MS)
    }
  }
  const endConnections = (change?: () => void): void => {
    entered.clear()
    isBound = false
    // `disconnect` unbinds too. In zeromq 6.8.0, `unbindSync` fails, and `unbind` blocks sending meanwhile.
    socket.disconnect(endpoint)
    change?.()
    bindAgain()
  }
  gate.onRemoved?.((publicKey) => {
    if (!socket.closed && isBound && entered.has(publicKey.toString('hex'))) endConnections()
  })
  // A socket has one mechanism, which can change only while it is not bound.
  const closePort = (): void => void (socket.closed || endConnections(requireKeys))
  if (beginsOpen && !isOpen()) closePort()
  else gate.door?.onClose(closePort)
  const close = (): void => {
    socket.close()
    handler.close()
  }
  return { socket, endpoint, handler, moveTo: (to) => move(socket, to), close }
}

/** @param entered collects the keys that were let in, as hex */
async function answerAll(handler: Reply, gate: Gate, entered: Set<string>): Promise<void> {
  for await (const [version, id, , address, , mechanism, publicKey] of handler) {
    const why = String(mechanism) === 'CURVE' ? gate.check(publicKey!) : 'it has no key'
    if (why === null) entered.add(publicKey!.toString('hex'))
    else gate.onRefused(why, String(address))
    if (!handler.closed) await handler.send([version!, id!, why === null ? '200' : '400', why ?? 'OK', '', ''])
  }
}
