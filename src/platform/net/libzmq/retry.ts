import type { Event, Socket } from 'zeromq'
import { type ClientCredentials, isSpare, keyOf } from '../credentials.ts'
import { addressesOf } from '../names.ts'
import { monitorSocket } from './monitor.ts'
import { followName, type Named, type NamedOptions } from './named.ts'
import { connectSocket, connectTo } from './sockets.ts'

const PAUSE_MS = 1000

/**
 * After a refused handshake, the library gives up that address for ever. But the key may only not have reached that
 * machine yet. This makes a socket try again, without disturbing its other connections. Call it before connecting.
 * @param urls returns the addresses to which the socket is connected
 * @param onEvent as in `monitorSocket`, which can be called only once for a socket
 */
function retryWhenRefused(
  socket: Socket,
  urls: () => readonly string[],
  onRefused: (address: string) => void,
  onEvent: (type: Event['type'], address: string) => void,
): void {
  const connectAgain = async (address: string): Promise<void> => {
    for (const url of urls()) {
      if (!(await leadsTo(url, address)) || socket.closed || !urls().includes(url)) continue
      socket.disconnect(url)
      connectTo(socket, url)
    }
  }
  void monitorSocket(socket, (event) => {
    if (!('address' in event)) return
    const { type, address } = event
    onEvent(type, address)
    if (type !== 'handshake:error:auth' && type !== 'handshake:error:protocol') return
    onRefused(address)
    setTimeout(connectAgain, PAUSE_MS, address).unref()
  })
}

/**
 * Prepares a new socket for addresses that change, with `retryWhenRefused`.
 * @param followsMoves as in `followName`. A client needs no particular proxy, and keeps the one that works.
 * @returns a function that sets the addresses. Connections to those that stay are not disturbed.
 */
export function keepConnected(
  socket: Socket,
  credentials: ClientCredentials | undefined,
  onRefused: (address: string) => void,
  onPeers?: (count: number) => void,
  followsMoves = true,
): (urls: readonly string[]) => void {
  const wanted = new Map<string, Named>()
  const open = new Set<string>()
  let targets: readonly string[] = []
  const noteEnd = (address: string): void => {
    if (open.delete(address)) onPeers?.(open.size)
  }
  const onEvent = (type: Event['type'], address: string): void => {
    if (type === 'handshake') {
      open.add(address)
      onPeers?.(open.size)
    } else if (type === 'disconnect') noteEnd(address)
    else if (type === 'connect:retry' || type.startsWith('handshake:error'))
      for (const named of wanted.values()) if (named.target === address) named.onFailed()
  }
  const onChange = (): void => {
    const before = targets
    targets = [...new Set([...wanted.values()].flatMap(({ target }) => target ?? []))]
    for (const url of before.filter((one) => !targets.includes(one))) {
      socket.disconnect(url)
      // The monitor does not report this.
      noteEnd(url)
    }
    for (const url of targets) if (!before.includes(url)) connectTo(socket, url)
  }
  const options: NamedOptions = {
    pauseMs: socket.reconnectMaxInterval || socket.reconnectInterval,
    followsMoves,
    isConnected: (target) => open.has(target),
    isClosed: () => socket.closed,
    onChange,
  }
  retryWhenRefused(socket, () => targets, onRefused, onEvent)
  connectSocket(socket, [], keyOf(credentials))
  if (isSpare(credentials))
    credentials.door.onClose(() => {
      if (socket.closed) return
      for (const url of targets) {
        socket.disconnect(url)
        noteEnd(url)
      }
      connectSocket(socket, targets, credentials.credentials)
    })
  return (urls) => {
    if (socket.closed) return
    for (const [url, named] of wanted) {
      if (urls.includes(url)) continue
      named.stop()
      wanted.delete(url)
    }
    for (const url of urls) if (!wanted.has(url)) wanted.set(url, followName(url, options))
    onChange()
  }
}

/** The library reports an address as it was given, or with the name resolved. */
async function leadsTo(url: string, address: string): Promise<boolean> {
  const [, host, port] = /^tcp:\/\/(.+):(\d+)$/.exec(url) ?? []
  const found = host === undefined ? [] : await addressesOf(host).catch(() => [])
  return url === address || found.some((one) => `tcp://${one.address}:${port}` === address)
}
