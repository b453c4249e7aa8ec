import { lookup } from 'node:dns/promises'
import type { Socket } from 'zeromq'
import type { Credentials } from '../../keys/pair.ts'
import { watchPeers } from './peers.ts'
import { connectSocket, connectTo } from './sockets.ts'

const PAUSE_MS = 1000

/**
 * After a refused handshake, the library gives up that address for ever. But the key may only not have reached that
 * machine yet. This makes a socket try again, without disturbing its other connections. Call it before connecting.
 * @param urls returns the addresses to which the socket is connected
 * @param onPeers as in `watchPeers`, which can be called only once for a socket
 */
export function retryWhenRefused(
  socket: Socket,
  urls: () => readonly string[],
  onRefused: (address: string) => void,
  onPeers?: (count: number) => void,
): void {
  const connectAgain = async (address: string): Promise<void> => {
    for (const url of urls()) {
      if (!(await leadsTo(url, address)) || socket.closed || !urls().includes(url)) continue
      socket.disconnect(url)
      connectTo(socket, url)
    }
  }
  watchPeers(socket, onPeers, ({ type, address }) => {
    if (type === 'handshake:error:other') return
    onRefused(address)
    setTimeout(connectAgain, PAUSE_MS, address).unref()
  })
}

/**
 * Prepares a new socket for addresses that change, with `retryWhenRefused`.
 * @returns a function that sets the addresses. Connections to those that stay are not disturbed.
 */
export function keepConnected(
  socket: Socket,
  credentials: Credentials | undefined,
  onRefused: (address: string) => void,
  onPeers?: (count: number) => void,
): (urls: readonly string[]) => void {
  let connected: readonly string[] = []
  retryWhenRefused(socket, () => connected, onRefused, onPeers)
  connectSocket(socket, [], credentials)
  return (urls) => {
    if (socket.closed) return
    for (const url of connected) if (!urls.includes(url)) socket.disconnect(url)
    for (const url of urls) if (!connected.includes(url)) connectTo(socket, url)
    connected = urls
  }
}

/** The library reports an address as it was given, or with the name resolved. */
async function leadsTo(url: string, address: string): Promise<boolean> {
  const [, host, port] = /^tcp:\/\/(.+):(\d+)$/.exec(url) ?? []
  const found = host === undefined ? [] : await lookup(host, { all: true }).catch(() => [])
  return url === address || found.some((one) => `tcp://${one.address}:${port}` === address)
}
