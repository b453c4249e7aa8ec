/**
 * The proxy's part in the second route between servers (protocol/route.ts). It passes their calls on, and tells them at
 * once when one of them is no longer connected. It can neither read nor make what they send each other.
 */
import { randomBytes } from 'node:crypto'
import { absentTopic, INBOX_PREFIX, isSignal, leftTopic, readSignal } from '../protocol/route.ts'

/** Anybody can subscribe to an inbox. After more than this many, the proxy no longer says that a server is absent. */
export const MAX_INBOXES = 10_000

export class Inboxes {
  readonly #tell: (topic: string, subscribe: boolean) => void
  readonly #name = randomBytes(8).toString('hex')
  readonly #servers = new Set<string>()
  #hasAsked = false
  #hasOverflowed = false

  /** @param tell subscribes at the publishers, or cancels a subscription there */
  constructor(tell: (topic: string, subscribe: boolean) => void) {
    this.#tell = tell
  }

  /** Takes a subscription, or its end. @returns false if it has nothing to do with the route */
  take(topic: string, subscribe: boolean): boolean {
    if (topic.startsWith(INBOX_PREFIX)) {
      const server = topic.slice(INBOX_PREFIX.length)
      if (subscribe) this.#add(server)
      else if (this.#servers.delete(server)) this.#signal(leftTopic(server))
      return true
    }
    if (!isSignal(topic)) return false
    const signal = subscribe ? readSignal(topic) : null
    // Only the proxy itself may say that a server is absent or has left.
    if (signal?.type !== 'call') return true
    const isHere = this.#servers.has(signal.to) || this.#hasOverflowed
    this.#signal(isHere ? topic : absentTopic(signal.sealed.instance, signal.to, this.#name))
    return true
  }

  #add(server: string): void {
    if (!this.#hasAsked) this.#tell(INBOX_PREFIX, true)
    this.#hasAsked = true
    if (this.#servers.size < MAX_INBOXES) this.#servers.add(server)
    else this.#hasOverflowed = true
  }

  #signal(topic: string): void {
    this.#tell(topic, true)
    this.#tell(topic, false)
  }
}
