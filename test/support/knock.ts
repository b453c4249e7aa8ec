import type { Credentials } from '../../src/platform/keys/pair.ts'
import { connectSocket, createSocket, type SocketKind } from '../../src/platform/net/libzmq/sockets.ts'

/** Connects with ZeroMQ's library, and reports how the first handshake ends. The other side decides, never a timer here. */
export async function knock(kind: SocketKind, url: string, key?: Credentials): Promise<'open' | 'closed'> {
  const socket = createSocket(kind)
  socket.handshakeInterval = 0
  const { events } = socket
  connectSocket(socket, url, key)
  try {
    for (;;) {
      const { type } = await events.receive()
      if (type === 'handshake') return 'open'
      if (type === 'disconnect') return 'closed'
    }
  } finally {
    socket.close()
    // The library names a monitor after the memory of `events`. It must stay in use until the monitor has ended.
    while (!events.closed) await events.receive().catch(() => {})
  }
}
