/** Closes the connections that have been silent for too long. */
import type { Server } from 'node:http'
import type { Socket } from 'node:net'

/**
 * After a long turn of the event loop, Node runs its timers before it reads. It would then give up a connection on
 * which a request has arrived in time. So `giveUp` is called only after one more look at the connection.
 */
export function ifStillSilent(socket: Socket, giveUp: () => void): void {
  const { bytesRead } = socket
  setImmediate(() => {
    if (socket.bytesRead === bytesRead) giveUp()
  })
}

export function closeSilent(server: Server): void {
  server.on('timeout', (socket: Socket) => ifStillSilent(socket, () => socket.destroy()))
}
