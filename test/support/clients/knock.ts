import type { Credentials } from '../../../src/platform/keys/pair.ts'
import { monitorSocket } from '../../../src/platform/net/libzmq/monitor.ts'
import { connectSocket, createSocket, type SocketKind } from '../../../src/platform/net/libzmq/sockets.ts'

/** Connects with ZeroMQ's library, and reports how the first handshake ends. The other side decides, never a timer here. */
export function knock(kind: SocketKind, url: string, key?: Credentials): Promise<'open' | 'closed'> {
  const socket = createSocket(kind)
  socket.handshakeInterval = 0
  const outcome = new Promise<'open' | 'closed'>((resolve, reject) => {
    monitorSocket(socket, ({ type }) => {
      if (type === 'handshake') resolve('open')
      if (type === 'disconnect') resolve('closed')
    }).catch(reject)
  })
  connectSocket(socket, url, key)
  return outcome.finally(() => socket.close())
}
