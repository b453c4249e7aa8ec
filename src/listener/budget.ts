/** Counts bytes against a limit, and says when they have passed it and when they are well below it again. */
export class Budget {
  readonly #limit: number
  #used = 0
  #room: { promise: Promise<void>; resolve(): void } | null = null

  constructor(limit: number) {
    this.#limit = limit
  }

  get used(): number {
    return this.#used
  }

  /** Null unless the budget is used up. It resolves when a tenth is free. */
  get room(): Promise<void> | null {
    return this.#room?.promise ?? null
  }

  /** @param bytes negative to give them back */
  add(bytes: number): void {
    this.#used += bytes
    if (this.#room === null && this.#used > this.#limit) {
      let resolve = (): void => {}
      const promise = new Promise<void>((done) => {
        resolve = done
      })
      this.#room = { promise, resolve }
    } else if (this.#room !== null && this.#used <= 0.9 * this.#limit) {
      this.#room.resolve()
      this.#room = null
    }
  }
}
