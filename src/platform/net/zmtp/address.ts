/** ZeroMQ's addresses for node:net. An address must lead to the same place here as with the library's sockets. */
import { isIPv6, type NetConnectOpts, type Socket } from 'node:net'
import { addressesOf, mayMove, RECHECK_MS, sharedLookup } from '../names.ts'

/** `tcp://host:port`, perhaps with `source:port;` before the host. An IPv6 address may be in brackets. */
const TCP = /^tcp:\/\/(?:\[?([^;\]]+)\]?:(\d+|\*);)?\[?([^;\]]*)\]?:(\d+|\*)$/

const portOf = (text: string): number => (text === '*' ? 0 : Number(text))

/** @returns port 0 for `*` @throws {TypeError} if it is not a TCP address */
export function readUrl(url: string): { host: string; port: number } {
  const [, , , host, port] = TCP.exec(url) ?? []
  if (host === undefined || portOf(port!) > 65_535)
    throw new TypeError(`${url} is not an address like tcp://127.0.0.1:5555`)
  return { host, port: portOf(port!) }
}

/** Whether the host is an IPv6 address. The library reaches one only if its socket has the option `ipv6`. */
export const needsIpv6 = (url: string): boolean => isIPv6(TCP.exec(url)?.[3] ?? '')

/**
 * Ends a connection when its host's name has other addresses. Hosts may swap their addresses before DNS knows of it,
 * and a connection to the wrong one would stay open for ever.
 */
export function closeWhenMoved(socket: Socket, url: string): void {
  const host = TCP.exec(url)?.[3]
  if (host === undefined || !mayMove(host)) return
  const timer = setInterval(async () => {
    const { remoteAddress } = socket
    if (remoteAddress === undefined) return
    const found = await addressesOf(host).catch(() => null)
    if (found?.every(({ address }) => address !== remoteAddress)) socket.destroy()
  }, RECHECK_MS).unref()
  socket.once('close', () => clearInterval(timer))
}

/** The options of `connect` for an address. @throws as `readUrl` */
export function routeTo(url: string): NetConnectOpts {
  // For the library, this is a name in Linux's abstract namespace.
  if (url.startsWith('ipc://@')) throw new TypeError(`${url} is an abstract socket, which is not supported; use a path`)
  if (url.startsWith('ipc://')) return { path: url.slice('ipc://'.length) }
  const [, source, sourcePort] = TCP.exec(url) ?? []
  return {
    ...readUrl(url),
    lookup: sharedLookup,
    ...(source !== undefined && { localPort: portOf(sourcePort!) }),
    ...(source !== undefined && source !== '*' && { localAddress: source }),
  }
}
