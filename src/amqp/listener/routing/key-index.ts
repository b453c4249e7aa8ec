/** Destinations by a text that must match exactly. */
import { collect, countDown, type Destination, type Search } from './trie.ts'

/** One map holds at most 2^24 keys, and the `any` bindings of a headers exchange can have more pairs. */
const SHARD_KEYS = 1 << 22

/** Most keys are added once, and need no counts. */
type Shard = Map<string, Destination | Map<Destination, number>>

export class KeyIndex {
  readonly #shards: Shard[] = []

  add(key: string, destination: Destination): void {
    const shard = this.#shardOf(key) ?? this.#shards.find(({ size }) => size < SHARD_KEYS)
    if (shard === undefined) return void this.#shards.push(new Map([[key, destination]]))
    const known = shard.get(key)
    if (known === undefined) return void shard.set(key, destination)
    const counts = known instanceof Map ? known : new Map([[known, 1]])
    shard.set(key, counts.set(destination, (counts.get(destination) ?? 0) + 1))
  }

  /** Undoes one `add`. */
  remove(key: string, destination: Destination): void {
    const shard = this.#shardOf(key)!
    const known = shard.get(key)
    if (!(known instanceof Map) || countDown(known, destination)) shard.delete(key)
  }

  search(keys: Iterable<string>, search: Search): void {
    for (const shard of this.#shards)
      for (const key of keys) {
        if (search.found.size === search.most) return
        search.steps++
        const known = shard.get(key)
        if (known !== undefined) collect(known instanceof Map ? known.keys() : [known], search)
      }
  }

  #shardOf(key: string): Shard | undefined {
    return this.#shards.find((shard) => shard.has(key))
  }
}
