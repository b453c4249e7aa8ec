import type { Credentials } from '../../keys/pair.ts'
import type { ClientCredentials } from '../credentials.ts'
import type { Port } from '../ports.ts'
import { KeyRefusal } from './handshake.ts'
import { type Connection, dial, type Frames } from './zmtp.ts'

/** A port, its kind, the key for it if it needs one, and the identity with which to connect. */
export type Destination = {
  url: string
  port?: Port | undefined
  credentials?: ClientCredentials | undefined
  identity?: string
}

/** A connection for one request at a time. */
class Conversation {
  readonly connection: Connection
  #unanswered: Frames | null = null
  #settle: (outcome: Buffer | KeyRefusal | null) => void = () => {}

  constructor({ url, port, credentials, identity }: Destination) {
    this.connection = dial(url, {
      port,
      credentials,
      ...(identity && { identity }),
      heartbeats: false,
      onOpen: () => this.#send(),
      onMessage: (frames) => this.#settle(frames.at(-1)!),
      onRefused: (why) => this.#settle(new KeyRefusal(why)),
      onNamed: (_, refusal) => refusal !== null && this.#settle(new KeyRefusal(refusal)),
    })
  }

  #send(): void {
    if (this.#unanswered !== null) this.connection.send(this.#unanswered)
  }

  /** Unless a reply comes, the connection is closed, so that a late one is not taken for that of the next request. */
  async ask(body: Uint8Array, limitMs: number): Promise<Buffer | null> {
    const timer = setTimeout(() => this.#settle(null), limitMs)
    this.#unanswered = [Buffer.alloc(0), body]
    this.#send()
    const outcome = await new Promise<Buffer | KeyRefusal | null>((resolve) => {
      this.#settle = resolve
    })
    clearTimeout(timer)
    this.#unanswered = null
    if (!Buffer.isBuffer(outcome)) this.connection.close()
    if (outcome instanceof KeyRefusal) throw outcome
    return outcome
  }
}

/**
 * Sends one request over a connection of its own.
 * @returns the body of the reply; null if none came in time
 * @throws {KeyRefusal}
 */
export function exchange(to: Destination, body: Uint8Array, limitMs: number): Promise<Buffer | null> {
  const conversation = new Conversation(to)
  return conversation.ask(body, limitMs).finally(() => conversation.connection.close())
}

const KEEP_MS = 2000

/** Like `exchange`, but keeps one connection to each port for a while, because a handshake costs more than a request. */
export function createExchanges(credentials: Credentials | undefined) {
  const kept = new Map<string, { conversation: Conversation; timer: NodeJS.Timeout }>()
  const take = (name: string): Conversation | undefined => {
    const found = kept.get(name)
    kept.delete(name)
    clearTimeout(found?.timer)
    return found?.conversation
  }
  const discard = (name: string): void => take(name)?.connection.close()
  const send = async (to: Destination, body: Uint8Array, limitMs: number): Promise<Buffer | null> => {
    const name = `${to.port} ${to.url}`
    if (!kept.get(name)?.conversation.connection.isOpen) discard(name)
    const conversation = take(name) ?? new Conversation({ ...to, credentials })
    const reply = await conversation.ask(body, limitMs)
    if (reply === null) return null
    discard(name)
    kept.set(name, { conversation, timer: setTimeout(discard, KEEP_MS, name) })
    return reply
  }
  return Object.assign(send, { close: (): void => [...kept.keys()].forEach(discard) })
}
