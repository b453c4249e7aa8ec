/** Counts the peers that are connected to a socket, with the socket's monitor. */
import type { Event, Socket } from 'zeromq'

export type PeerCount = { readonly count: number }

/**
 * Counts peers whose handshake succeeded. Call it before binding or connecting.
 *
 * Each connection causes an `accept`, then a `handshake`, a `handshake:error` or neither, and finally a `disconnect`.
 * No event says which connection it belongs to. So while any handshake is pending, a disconnect is assumed to belong to
 * a connection without one, such as a port scanner's. If all pending handshakes then succeed, the disconnect was a
 * peer's, and the count is corrected. That takes at most a handshake's time limit.
 * @param onChange called with the new number after every change
 * @param onStranger called if a handshake fails before a key is presented: the mechanism or the server's key is wrong
 */
export function watchPeers(
  socket: Socket,
  onChange: (count: number) => void = () => {},
  onStranger?: () => void,
): PeerCount {
  const peers = { count: 0 }
  /** Connections whose handshake has neither succeeded nor failed. */
  let pending = 0
  /** Connections whose handshake failed and that have not been disconnected yet. */
  let failed = 0
  const change = (by: number): void => {
    peers.count = Math.max(0, peers.count + by)
    onChange(peers.count)
  }
  const observe = ({ type }: Event): void => {
    if (type === 'handshake:error:protocol') onStranger?.()
    if (type === 'accept' || type === 'connect') pending++
    else if (type === 'handshake' || type.startsWith('handshake:error')) {
      if (pending > 0) pending--
      else change(-1)
      if (type === 'handshake') change(1)
      else failed++
    } else if (type === 'disconnect') {
      if (failed > 0) failed--
      else if (pending > 0) pending--
      else change(-1)
    }
  }
  void follow(socket, observe)
  return peers
}

async function follow(socket: Socket, observe: (event: Event) => void): Promise<void> {
  const { events } = socket
  while (!socket.closed) {
    let event: Event
    try {
      event = await events.receive()
    } catch (error) {
      if (socket.closed || events.closed) return
      throw error
    }
    observe(event)
  }
}
