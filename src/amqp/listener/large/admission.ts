/**
 * A connection's share of the quota for arriving bodies. It lasts from the header of a large message until the
 * connection has nothing large that is incomplete or uncommitted. Meanwhile its further headers need no new share,
 * because the frames that free the first one may be behind them.
 */
import { isLargeBody } from '../limits.ts'
import type { Share } from './quota.ts'

/** A client that sends less than this gives its share to others. Its bytes still count in buffers.ts. */
const LEAST = { bytes: 64 * 1024, ms: 1000 }

export class Admission {
  readonly #share: Share
  readonly #timer: NodeJS.Timeout
  #received = 0
  #unfinished = 0
  #isStalled = false

  /** @param isHeldUp whether the listener reads nothing from the client, through no fault of the client's */
  constructor(share: Share, isHeldUp: () => boolean) {
    this.#share = share
    this.#timer = setInterval(() => {
      this.#isStalled = this.#received < LEAST.bytes && !isHeldUp()
      this.#received = 0
      this.update(this.#unfinished)
    }, LEAST.ms).unref()
  }

  noteReceived(bytes: number): void {
    this.#received += bytes
  }

  /** @returns false if the admission has ended */
  update(unfinishedBytes: number): boolean {
    const lasts = isLargeBody(unfinishedBytes)
    this.#unfinished = unfinishedBytes
    this.#share.resize(lasts && !this.#isStalled ? unfinishedBytes : 0)
    if (!lasts) clearInterval(this.#timer)
    return lasts
  }
}
