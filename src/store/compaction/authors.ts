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

/** Consecutive messages are often of one user. */
let last = { user: '', bit: bitOf(hashOf('')) }

/** The filter of one message. A step counts for the user of its oldest ancestor. */
export function authorsOf(user: unknown, lineage: unknown): bigint {
  if (typeof user === 'string' && user !== last.user) last = { user, bit: bitOf(hashOf(user)) }
  let filter = typeof user === 'string' ? last.bit : 0n
  if (lineage !== undefined) for (const hash of userHashesIn(lineage)) filter |= bitOf(hash)
  return filter
}

export class Authors {
  readonly #after: number
  readonly #known: Map<string, { after: number; filter: bigint }>

  constructor(previous: Manifest | null) {
    this.#after = previous?.position ?? 0
    this.#known = new Map(previous?.authors?.map(([name, after, hex]) => [name, { after, filter: BigInt(`0x${hex}`) }]))
  }

  /** Takes the filter of messages after the previous snapshot. */
  add(channel: string, authors: bigint): void {
    const { after, filter } = this.#of(channel)
    this.#known.set(channel, { after, filter: filter | authors })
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
