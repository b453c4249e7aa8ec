/**
 * Remembers which users have written to each channel that has queues, for later erasures. A job's message may be
 * gone without a record in lineages.ts, and then nothing says whose its result is. So each manifest has a bit filter
 * for each such channel, in which a user's name sets one of 1,024 bits. The filter can only rule a user out.
 */

import { hashOf } from '../../protocol/hash.ts'
import { userHashesIn } from '../../protocol/lineage.ts'
import type { Authored, Manifest } from './manifest.ts'

const BITS = 1024

const bitOf = (hash: number): bigint => 1n << BigInt(hash % BITS)

export class Authors {
  readonly #after: number
  readonly #known: Map<string, { after: number; filter: bigint }>
  #last: { channel: string; user: string } | null = null

  constructor(previous: Manifest | null) {
    this.#after = previous?.position ?? 0
    this.#known = new Map(previous?.authors?.map(([name, after, hex]) => [name, { after, filter: BigInt(`0x${hex}`) }]))
  }

  /** Takes a message after the previous snapshot. A step counts for the user of its oldest ancestor. */
  note(channel: string, user: unknown, lineage?: unknown): void {
    if (lineage !== undefined) for (const hash of userHashesIn(lineage)) this.#add(channel, hash)
    if (typeof user !== 'string' || (this.#last?.user === user && this.#last.channel === channel)) return
    this.#last = { channel, user }
    this.#add(channel, hashOf(user))
  }

  #add(channel: string, hash: number): void {
    const { after, filter } = this.#of(channel)
    this.#known.set(channel, { after, filter: filter | bitOf(hash) })
  }

  /** Whether a user may have written the message at position `n`. */
  mayHaveWritten(user: string, channel: string, n: number): boolean {
    const { after, filter } = this.#of(channel)
    return n <= after || (filter & bitOf(hashOf(user))) !== 0n
  }

  encode(channels: Iterable<string>): Authored[] {
    return [...new Set(channels)].map((name) => [name, this.#of(name).after, this.#of(name).filter.toString(16)])
  }

  #of(channel: string): { after: number; filter: bigint } {
    return this.#known.get(channel) ?? { after: this.#after, filter: 0n }
  }
}
