/** Lets a large collection be read bit by bit as it was at one moment, without a copy of it. */

/** A collection at one moment. */
export type Frozen<Key> = { at(key: Key): string; release(): void }

export class OldValues<Key> {
  readonly #show: (key: Key) => string
  /** For each reader, the values that have changed since it began. */
  readonly #readers = new Set<Map<Key, string>>()

  /** @param show the current value of a key, as text */
  constructor(show: (key: Key) => string) {
    this.#show = show
  }

  /** Call this before an existing value is changed or removed. */
  keep(key: Key): void {
    for (const kept of this.#readers) if (!kept.has(key)) kept.set(key, this.#show(key))
  }

  freeze(): Frozen<Key> {
    const kept = new Map<Key, string>()
    this.#readers.add(kept)
    return { at: (key) => kept.get(key) ?? this.#show(key), release: () => void this.#readers.delete(kept) }
  }
}
