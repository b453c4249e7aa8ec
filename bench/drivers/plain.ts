/** A client of Compasso as programs in other languages write it: a REQ socket and MessagePack, without the library. */
import { randomBytes } from 'node:crypto'
import { Decoder, Encoder } from '@msgpack/msgpack'
import type { Request } from 'zeromq'

type Reply = { data: { status: string; description?: string; clock: number } }

const encoder = new Encoder()
const decoder = new Decoder()

/**
 * @param socket a connected socket
 * @returns publishes a message; only one call may be under way
 */
export function publisherOn(socket: Request, user: string, channel: string): (message: string) => Promise<void> {
  // Every request has an id, as it must if the program is to repeat it safely.
  const name = randomBytes(10).toString('hex')
  let sent = 0
  let clock = 0
  return async (message) => {
    const request = { user, channel, message, timestamp: Date.now(), clock: ++clock }
    await socket.send(
      Buffer.from(encoder.encodeSharedRef({ service: 'publish', id: `${name}-${sent++}`, data: request })),
    )
    const [body] = await socket.receive()
    const { data } = decoder.decode(body!) as Reply
    clock = Math.max(clock, data.clock)
    if (data.status !== 'OK') throw new Error(data.description)
  }
}
