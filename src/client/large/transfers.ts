/** A *transfer* is all requests that one call makes for its large values. They share its deadline and its signal. */
import { onAbort, pause } from '../../platform/base/waiting.ts'
import type { Data } from '../../protocol/envelope.ts'
import { closedEarlyError, DEADLINE_MS, type Requests, type WaitOptions } from '../calls/requests.ts'
import { LONGEST_TIMER_MS } from '../calls/waits.ts'
import { CallError } from '../error.ts'

/** So many transfers of a lane run at a time. Fetches thus hold at most 64 MiB, and small calls wait for few pieces. */
export const AT_ONCE = 4
/** If a request that tidies up fails, the servers end the upload or the lease later. */
const TIDY_MS = 3000

/** Outcomes have their own lane, so that no job reaches its time limit behind a long list of adds. */
export type Lane = 'messages' | 'outcomes' | 'fetches'

export type Transfer = {
  signal: AbortSignal
  ask: Requests['call']
  /** Makes a request that is still wanted after an abort or the deadline. It never fails. */
  tidy(service: string, data: Data): Promise<Data>
  inTurn<Result>(lane: Lane, work: () => Promise<Result>): Promise<Result>
}

export class Transfers {
  readonly #send: Requests['call']
  readonly #running = new Set<AbortController>()
  /** The first `AT_ONCE` of each lane have their turn. */
  readonly #lanes: Record<Lane, { wake?: () => void }[]> = { messages: [], outcomes: [], fetches: [] }
  #answeredAt = Number.NEGATIVE_INFINITY
  #onIdle = (): void => {}
  #isClosed = false

  /** @param send also works while the client closes */
  constructor(send: Requests['call']) {
    this.#send = send
  }

  /**
   * A `deadlineMs` of the caller limits the whole transfer. The default limits only the time without progress.
   * @param deadline that of the call, if it has begun earlier
   */
  async run<Result>(
    options: WaitOptions,
    work: (transfer: Transfer) => Promise<Result>,
    deadline?: number,
  ): Promise<Result> {
    const { deadlineMs = DEADLINE_MS, perRequest = options.deadlineMs === undefined, onRetry } = options
    const [ended, end] = [new AbortController(), deadline ?? performance.now() + deadlineMs]
    const { signal } = ended
    const timeLeft = (): number => {
      signal.throwIfAborted()
      const ms = (perRequest ? Math.max(end, this.#answeredAt + deadlineMs) : end) - performance.now()
      if (ms > 0) return ms
      throw new CallError('timeout', 'a large value was not transferred in time', true)
    }
    const transfer: Transfer = {
      signal,
      ask: async (service, data, own) => {
        const reply = await this.#send(service, data, { signal, onRetry, alone: true, deadlineMs: timeLeft(), ...own })
        this.#answeredAt = performance.now()
        return reply
      },
      tidy: async (service, data) =>
        this.#isClosed ? {} : this.#send(service, data, { deadlineMs: TIDY_MS }).catch(() => ({})),
      inTurn: (lane, task) => this.#inTurn(lane, task, signal, timeLeft),
    }
    const forget = onAbort(options.signal, () => ended.abort(options.signal!.reason))
    this.#running.add(ended)
    try {
      return await work(transfer)
    } finally {
      forget()
      // After a failure, other pieces may still be under way.
      ended.abort(null)
      if (this.#running.delete(ended) && this.#running.size === 0) this.#onIdle()
    }
  }

  async #inTurn<Result>(
    name: Lane,
    work: () => Promise<Result>,
    signal: AbortSignal,
    timeLeft: () => number,
  ): Promise<Result> {
    const [lane, place] = [this.#lanes[name], {}]
    lane.push(place)
    try {
      while (lane.lastIndexOf(place, AT_ONCE - 1) === -1)
        await pause(Math.min(timeLeft(), LONGEST_TIMER_MS), signal, (wake) => Object.assign(place, { wake }))
      return await work()
    } finally {
      lane.splice(lane.indexOf(place), 1)
      lane[AT_ONCE - 1]?.wake?.()
    }
  }

  get isIdle(): boolean {
    return this.#running.size === 0
  }

  /** Resolves when the last running transfer has ended. Those that still run after `graceMs` fail. */
  async drain(graceMs: number): Promise<void> {
    const giveUp = (): void => {
      this.#isClosed = true
      for (const transfer of this.#running) transfer.abort(closedEarlyError())
      this.#running.clear()
      this.#onIdle()
    }
    const timer = setTimeout(giveUp, Math.min(graceMs, LONGEST_TIMER_MS))
    await new Promise<void>((resolve) => {
      this.#onIdle = resolve
    })
    clearTimeout(timer)
  }
}
