/**
 * Lets a large collection be read bit by bit as it was at one moment, without copying it. A snapshot of the state needs
 * that, because it is written while further events change the state. It works by copy on write: `freeze` starts a
 * reader, and the collection calls `keep` before each change, which saves the old value for every reader.
 */

/** A reader of the collection as it was when it was frozen. Call `release` when it is no longer needed. */
export type Frozen<Key> = { at(key: Key): string; release(): void }

export class OldValues<Key> {
  readonly #encode: (key: Key) => string
  /** For each reader, the old values of the keys that have changed since it began. */
  readonly #readers = new Set<Map<Key, string>>()

  /** @param encode returns the current value of a key, as text */
  constructor(encode: (key: Key) => string) {
    this.#encode = encode
  }

  /** Call this before an existing value is changed or removed. */
  keep(key: Key): void {
    for (const oldValues of this.#readers) if (!oldValues.has(key)) oldValues.set(key, this.#encode(key))
  }

  freeze(): Frozen<Key> {
    const oldValues = new Map<Key, string>()
    this.#readers.add(oldValues)
    return { at: (key) => oldValues.get(key) ?? this.#encode(key), release: () => void this.#readers.delete(oldValues) }
  }
}
