/** The gateway's port before the gateway is loaded. It accepts connections, and leaves them unread until then. */
import { once } from 'node:events'
import type { Server as HttpServer } from 'node:http'
import { type AddressInfo, createServer, type Socket } from 'node:net'
import { admit } from '../../platform/net/descriptors.ts'
import { HTTP_LIMITS } from './limits.ts'

export type HeldPort = {
  port: number
  /** Resolves when the first connection has come. */
  wanted: Promise<void>
  /** Gives the listening socket and the waiting connections to a server, without a gap, unless they are closed. */
  handTo(server: HttpServer): void
  /** Closes the port and the waiting connections, unless a server has them. */
  close(): void
}

/** @throws the error of the operating system, such as EADDRINUSE or EACCES */
export async function holdPort(host: string, port: number): Promise<HeldPort> {
  const waiting: Socket[] = []
  let isHeld = true
  // The last two options are those of Node's HTTP server.
  const holder = createServer({ pauseOnConnect: true, allowHalfOpen: true, noDelay: true })
  holder.maxConnections = HTTP_LIMITS.connections
  const wanted = new Promise<void>((resolve) =>
    holder.on('connection', (socket) => {
      if (admit(socket, 'clients')) waiting.push(socket.on('error', () => {}))
      resolve()
    }),
  )
  await once(holder.listen(port, host), 'listening')
  return {
    port: (holder.address() as AddressInfo).port,
    wanted,
    handTo(server) {
      if (!isHeld) return
      isHeld = false
      server.listen(holder, () => {
        for (const socket of waiting.splice(0)) {
          server.emit('connection', socket)
          socket.resume()
        }
      })
    },
    close() {
      if (!isHeld) return
      isHeld = false
      holder.close()
      for (const socket of waiting.splice(0)) socket.destroy()
    },
  }
}
