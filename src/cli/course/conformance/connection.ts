/** Plain sockets to the broker and the proxy under test, without retries or other help. */
import { createSocket, readLoop } from '../../../platform/net/libzmq/sockets.ts'
import { isMap } from '../../../protocol/envelope.ts'
import { decode } from '../../../protocol/msgpack/codec.ts'
import { WELCOME_TOPIC } from '../../../protocol/welcome.ts'
import { Deviation, Silence } from './deviation.ts'

/** The time limit for one reply. A healthy Compasso broker is always faster. */
const REPLY_MS = 10_000

export type Connection = {
  /**
   * Sends a body as a REQ socket does, and waits for the reply.
   * @param route frames to send before the empty one
   * @returns all frames of the reply
   * @throws {Silence} if no reply comes in time
   */
  exchange(body: Uint8Array, route?: readonly Buffer[]): Promise<Buffer[]>
  /** `send` and `receive` are the two halves of `exchange`. */
  send(body: Uint8Array, route: readonly Buffer[]): Promise<void>
  receive(): Promise<Buffer[]>
  /** Sends a body that must not be answered, and waits until the other side has closed the connection. */
  sendUntilClosed(body: Uint8Array): Promise<void>
  close(): void
}

/** @param onReply called with every message that arrives */
export function openConnection(url: string, onReply: (frames: readonly Buffer[]) => void): Connection {
  const socket = createSocket('dealer')
  socket.receiveTimeout = REPLY_MS
  socket.sendTimeout = REPLY_MS
  socket.connect(url)
  const send = (body: Uint8Array, route: readonly Buffer[]): Promise<void> => socket.send([...route, '', body])
  const receive = async (): Promise<Buffer[]> => {
    try {
      const frames = await socket.receive()
      onReply(frames)
      return frames
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== 'EAGAIN') throw error
      throw new Silence('a reply', `nothing in ${REPLY_MS / 1000} s`)
    }
  }
  return {
    send,
    receive,
    async exchange(body, route = []) {
      await send(body, route)
      return receive()
    },
    async sendUntilClosed(body) {
      const closed = new Promise<void>((resolve) => {
        socket.events.on('disconnect', () => resolve())
      })
      await send(body, [])
      const replied = receive().then((frames) => {
        throw new Deviation('no reply, and the connection closed', `a reply of ${frames.at(-1)!.length} bytes`)
      })
      replied.catch(() => {})
      await Promise.race([closed, replied])
    },
    close: () => socket.close(),
  }
}

/** A subscriber and the messages that it has received; `text` is all frames of a message, decoded as UTF-8. */
export type Listener = {
  messages: { topic: string; frames: number; body: unknown; text: string }[]
  /** Whether the proxy has confirmed the subscriptions. */
  welcomed: boolean
  close(): void
}

/** Subscribes to topics, and then to a welcome topic: the publication on it confirms all subscriptions before it. */
export function openListener(url: string, topics: readonly string[], unique: string): Listener {
  const socket = createSocket('sub')
  socket.connect(url)
  const welcome = `${WELCOME_TOPIC}/${unique}`
  for (const topic of [...topics, welcome]) socket.subscribe(topic)
  const listener: Listener = { messages: [], welcomed: false, close: () => socket.close() }
  void readLoop(socket, (frames) => {
    const topic = frames[0]!.toString()
    if (topic === welcome) listener.welcomed = true
    else {
      const text = Buffer.concat(frames).toString()
      listener.messages.push({ topic, frames: frames.length, body: tryDecode(frames.at(-1)!), text })
    }
  })
  return listener
}

/** The maps in the body of a publication, which is one map or an array of maps. */
export function mapsIn(body: unknown): Record<string, unknown>[] {
  return (Array.isArray(body) ? body : [body]).filter(isMap)
}

/** Decodes a body; undefined if it is not MessagePack. */
export function tryDecode(bytes: Uint8Array): unknown {
  try {
    return decode(bytes)
  } catch {
    return undefined
  }
}
