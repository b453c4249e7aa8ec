/**
 * A job's result can outlive its message, and then no line says whose it is. So the manifest has a filter of the users
 * who have written to each channel with queues: one of 1,024 bits for each name. It can only rule a user out.
 */
import { hashOf } from '../protocol/hash.ts'
import type { Authored, Manifest } from './manifest.ts'

const BITS = 1024

const bitOf = (user: string): bigint => 1n << BigInt(hashOf(user) % BITS)

export class Authors {
  readonly #after: number
  readonly #known: Map<string, { after: number; filter: bigint }>
  #last: { channel: string; user: string } | null = null

  constructor(previous: Manifest | null) {
    this.#after = previous?.position ?? 0
    this.#known = new Map(previous?.authors?.map(([name, after, hex]) => [name, { after, filter: BigInt(`0x${hex}`) }]))
  }

  /** Takes a message after the previous snapshot. */
  note(channel: string, user: unknown): void {
    if (typeof user !== 'string' || (this.#last?.user === user && this.#last.channel === channel)) return
    this.#last = { channel, user }
    const { after, filter } = this.#of(channel)
    this.#known.set(channel, { after, filter: filter | bitOf(user) })
  }

  /** Whether a user may have written the message at position `n`. */
  mayHaveWritten(user: string, channel: string, n: number): boolean {
    const { after, filter } = this.#of(channel)
    return n <= after || (filter & bitOf(user)) !== 0n
  }

  show(channels: Iterable<string>): Authored[] {
    return [...new Set(channels)].map((name) => [name, this.#of(name).after, this.#of(name).filter.toString(16)])
  }

  #of(channel: string): { after: number; filter: bigint } {
    return this.#known.get(channel) ?? { after: this.#after, filter: 0n }
  }
}
