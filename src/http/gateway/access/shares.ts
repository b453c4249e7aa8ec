/** Fair shares: one caller may use everything while nobody else needs it, and gives way when somebody does. */
import type { Server, ServerResponse } from 'node:http'
import type { Socket } from 'node:net'
import { admit } from '../../../platform/net/descriptors.ts'

/** The items of the caller that has the most, oldest first. */
function largestShare<Item>(callers: ReadonlyMap<Item, string>): Item[] {
  const shares = new Map<string, Item[]>()
  let largest: Item[] = []
  for (const [item, caller] of callers) {
    const share = shares.get(caller) ?? []
    shares.set(caller, share)
    if (share.push(item) > largest.length) largest = share
  }
  return largest
}

/** @returns a function that finds room for a stream, if need be by closing one of a caller that has more */
export function shareStreams(most: number): (stream: ServerResponse, caller: string) => boolean {
  const callers = new Map<ServerResponse, string>()
  return (stream, caller) => {
    if (callers.size >= most) {
      const largest = largestShare(callers)
      if (largest.length === [...callers.values()].filter((one) => one === caller).length) return false
      callers.delete(largest[0]!.destroy())
    }
    if (stream.destroyed) return false
    callers.set(stream, caller)
    stream.once('close', () => callers.delete(stream))
    return true
  }
}

/** Makes room for each new connection. The address that has the most loses one: its oldest idle one, if it has any. */
export function shareConnections(server: Server, most: number): void {
  const addresses = new Map<Socket, string>()
  const busy = new WeakSet<Socket>()
  server.on('request', ({ socket }, response) => {
    busy.add(socket)
    response.once('close', () => busy.delete(socket))
  })
  server.prependListener('connection', (socket: Socket) => {
    if (!admit(socket, 'clients')) return
    if (addresses.size >= most) {
      const largest = largestShare(addresses)
      addresses.delete((largest.find((one) => !busy.has(one)) ?? largest[0]!).destroy())
    }
    addresses.set(socket, socket.remoteAddress ?? '')
    socket.once('close', () => addresses.delete(socket))
  })
}
