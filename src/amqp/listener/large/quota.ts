/**
 * A soft limit on bytes, which are given out in the order of the requests. Unlike a `Semaphore` (rpc/semaphore.ts), it
 * may be exceeded: a request of any size is granted while something is free, a granted share may grow, and bytes that
 * cannot wait are counted at once. Unlike a `Budget`, it wakes only the waiters that it grants.
 */

/** A part of a quota. */
export type Share = {
  readonly isGranted: boolean
  /** Takes effect at once, even beyond the limit. 0 gives all back, and withdraws a request. */
  resize(bytes: number): void
}

export class Quota {
  readonly #limit: number
  readonly #waiting = new Set<() => void>()
  #used = 0

  /** @param limit requests are granted while less is used, so the last one may pass it */
  constructor(limit: number) {
    this.#limit = limit
  }

  get used(): number {
    return this.#used
  }

  /** @param onGranted it may be called at once */
  request(bytes: number, onGranted: (share: Share) => void): Share {
    let held = 0
    const grant = (): void => {
      share.isGranted = true
      share.resize(bytes)
      onGranted(share)
    }
    const resize = (wanted: number): void => {
      this.#waiting.delete(grant)
      this.add(wanted - held)
      held = wanted
    }
    const share = { isGranted: false, resize }
    this.#waiting.add(grant)
    this.#grant()
    return share
  }

  /** Counts bytes that cannot wait. @param bytes negative to give them back */
  add(bytes: number): void {
    this.#used += bytes
    if (bytes < 0) queueMicrotask(() => this.#grant())
  }

  #grant(): void {
    for (const grant of this.#waiting) {
      if (this.#used >= this.#limit) return
      grant()
    }
  }
}
