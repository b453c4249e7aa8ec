/**
 * Manages the transfers of one client. A *transfer* consists of all requests that one call makes to upload or fetch its
 * large values piece by piece. Those requests share the call's deadline and abort signal. Transfers queue in three
 * *lanes*, each of which runs only a few at a time. When the client closes, `drain` waits for the running transfers.
 */
import { onAbort, pause } from '../../platform/base/waiting.ts'
import type { Data } from '../../protocol/envelope.ts'
import { closedEarlyError, DEADLINE_MS, type Requests, type WaitOptions } from '../calls/requests.ts'
import { LONGEST_TIMER_MS } from '../calls/waits.ts'
import { CallError } from '../error.ts'

/**
 * How many transfers of a lane run at a time. So fetches need at most 64 MiB, and small calls wait behind few pieces.
 */
export const MAX_TRANSFERS_PER_LANE = 4
/** The deadline of a clean-up request. If it fails, the servers end the upload or the lease later by themselves. */
const CLEAN_UP_MS = 3000

/** The outcomes of jobs have their own lane, so that no job reaches its time limit behind a long list of new jobs. */
export type Lane = 'messages' | 'outcomes' | 'fetches'

export type Transfer = {
  signal: AbortSignal
  ask: Requests['call']
  /** Makes a clean-up request, which is sent even after an abort or the deadline. It never fails. */
  cleanUp(service: string, data: Data): Promise<Data>
  /** Runs `work` as soon as fewer than `MAX_TRANSFERS_PER_LANE` earlier entries are left in its lane. */
  inTurn<Result>(lane: Lane, work: () => Promise<Result>): Promise<Result>
}

export class Transfers {
  readonly #send: Requests['call']
  readonly #running = new Set<AbortController>()
  /** The queue of each lane. Its first `MAX_TRANSFERS_PER_LANE` entries are running. */
  readonly #lanes: Record<Lane, { wake?: () => void }[]> = { messages: [], outcomes: [], fetches: [] }
  /** When a request of any transfer was last answered. */
  #answeredAt = Number.NEGATIVE_INFINITY
  #onIdle = (): void => {}
  #isClosed = false

  /** @param send makes a request, also while the client is closing */
  constructor(send: Requests['call']) {
    this.#send = send
  }

  /**
   * Runs one transfer. If the caller has given a `deadlineMs`, that limits the whole transfer. The default deadline
   * limits only the time in which no transfer makes progress.
   * @param deadline the deadline of the call, if that has begun earlier
   */
  async run<Result>(
    options: WaitOptions,
    work: (transfer: Transfer) => Promise<Result>,
    deadline?: number,
  ): Promise<Result> {
    const { deadlineMs = DEADLINE_MS, perRequest = options.deadlineMs === undefined, onRetry } = options
    const ended = new AbortController()
    const endsAt = deadline ?? performance.now() + deadlineMs
    const { signal } = ended
    const msLeft = (): number => {
      signal.throwIfAborted()
      const ms = (perRequest ? Math.max(endsAt, this.#answeredAt + deadlineMs) : endsAt) - performance.now()
      if (ms > 0) return ms
      throw new CallError('timeout', 'a large value was not transferred in time', true)
    }
    const transfer: Transfer = {
      signal,
      ask: async (service, data, overrides) => {
        const reply = await this.#send(service, data, {
          signal,
          onRetry,
          alone: true,
          deadlineMs: msLeft(),
          ...overrides,
        })
        this.#answeredAt = performance.now()
        return reply
      },
      cleanUp: async (service, data) =>
        this.#isClosed ? {} : this.#send(service, data, { deadlineMs: CLEAN_UP_MS }).catch(() => ({})),
      inTurn: (lane, task) => this.#inTurn(lane, task, signal, msLeft),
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
    msLeft: () => number,
  ): Promise<Result> {
    const lane = this.#lanes[name]
    const entry = {}
    lane.push(entry)
    try {
      while (lane.lastIndexOf(entry, MAX_TRANSFERS_PER_LANE - 1) === -1)
        await pause(Math.min(msLeft(), LONGEST_TIMER_MS), signal, (wake) => Object.assign(entry, { wake }))
      return await work()
    } finally {
      lane.splice(lane.indexOf(entry), 1)
      lane[MAX_TRANSFERS_PER_LANE - 1]?.wake?.()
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
