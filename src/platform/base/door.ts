/**
 * What one process knows about whether its cluster is *closed*, which means that every port needs a login or a key.
 * The invariants are A11 to A13 in server/accounts/README.md.
 */
export class Door {
  #isClosed: boolean
  readonly #mayClose: boolean
  readonly #listeners = new Set<() => void>()

  /** @param begins `open` closes when the cluster loses its built-in `guest`, and `always open` never does */
  constructor(begins: 'open' | 'always open' | 'closed') {
    this.#isClosed = begins === 'closed'
    this.#mayClose = begins === 'open'
  }

  get isClosed(): boolean {
    return this.#isClosed
  }

  /** It stays closed for as long as the process runs. */
  close(): void {
    if (this.#isClosed || !this.#mayClose) return
    this.#isClosed = true
    for (const listener of this.#listeners) listener()
    this.#listeners.clear()
  }

  /** Calls a function when an open door closes. @returns a function that cancels this */
  onClose(listener: () => void): () => void {
    if (!this.#isClosed && this.#mayClose) this.#listeners.add(listener)
    return () => void this.#listeners.delete(listener)
  }
}
