import { once } from 'node:events'
import { connect } from 'node:net'
import { sharedLookup } from './names.ts'

/** Whether `tcp://host:port` accepts a connection. The kernel does so for a paused process, but not for a dead one. */
export async function isListening(url: string): Promise<boolean> {
  const { hostname, port } = new URL(url)
  const socket = connect({ host: hostname, port: Number(port), lookup: sharedLookup })
  try {
    await once(socket, 'connect')
    return true
  } catch {
    return false
  } finally {
    socket.destroy()
  }
}
