/** Closes the connections that have been silent for too long. */
import type { Server } from 'node:http'
import type { Socket } from 'node:net'

/**
 * After a long turn of the event loop, Node runs its timers before it reads. It would then reset an idle connection on
 * which a request has arrived in time. So a connection is closed only after one more look at it.
 */
export function closeSilent(server: Server): void {
  server.on('timeout', (socket: Socket) => {
    const { bytesRead } = socket
    setImmediate(() => {
      if (socket.bytesRead === bytesRead) socket.destroy()
    })
  })
}
