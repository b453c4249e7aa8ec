/** Reads the monitor of a socket, which reports its connections and handshakes. */
import type { Event, Socket } from 'zeromq'
import { noteOpen } from './open.ts'

/**
 * Reports a socket's events until it is closed. Call it only once for a socket, before binding or connecting.
 *
 * The monitor outlives a closed socket for a moment, and is read to its end. The library names it after the address of
 * `socket.events` in memory. If that object were collected earlier, the next monitor could fail with EADDRINUSE.
 */
export async function monitorSocket(socket: Socket, onEvent: (event: Event) => void): Promise<void> {
  const { events } = socket
  noteOpen(events)
  while (!events.closed) {
    let event: Event
    try {
      event = await events.receive()
    } catch (error) {
      if (socket.closed || events.closed) return
      throw error
    }
    if (!socket.closed) onEvent(event)
  }
}
