/** Lets a caller wait for the work that has begun so far, and not for any that begins later. */

/** The work that has begun since the last wait. `done` resolves when `isLast` is set and all of it has ended. */
type Group = { count: number; isLast: boolean; done: Promise<void>; end(): void }

function createGroup(): Group {
  const group = { count: 0, isLast: false } as Group
  group.done = new Promise((resolve) => {
    group.end = () => void (--group.count === 0 && group.isLast && resolve())
  })
  return group
}

export class Pending {
  #group = createGroup()
  #earlier: Promise<unknown> | null = null

  /** Resolves when the work so far has ended; null if it has. */
  get settled(): Promise<unknown> | null {
    const group = this.#group
    if (group.count === 0) return this.#earlier
    this.#group = createGroup()
    const earlier: Promise<unknown> = Promise.all([this.#earlier, group.done]).then(() => {
      if (this.#earlier === earlier) this.#earlier = null
    })
    this.#earlier = earlier
    group.isLast = true
    return earlier
  }

  /** @returns a function to call once, when the work has ended */
  begin(): () => void {
    this.#group.count++
    return this.#group.end
  }

  /** @param work it must not reject */
  track<Result>(work: Promise<Result>): Promise<Result> {
    void work.then(this.begin())
    return work
  }
}
