/**
 * Stores the sleeps of one attempt at a workflow, and its waits for signals. They are sent in batches with `wait:add`,
 * one request at a time. The servers notice that a wait's time is over only when they process a request. So such a wait
 * is sent again at that time, which ends it and stores no second wait.
 */
import { pause } from '../../../platform/base/waiting.ts'
import { LIMITS } from '../../../protocol/limits.ts'
import type { AddedWaits } from '../../../protocol/steps.ts'
import { LONGEST_TIMER_MS } from '../../calls/waits.ts'
import { CallError } from '../../error.ts'
import { RETRY_PAUSE_MS } from '../polling.ts'
import type { Ask, Parent } from './step.ts'
import type { Wait } from './wait.ts'

export type WaitSenderHost = {
  parent: Parent
  ask: Ask
  /** Aborted when the attempt has ended. */
  signal: AbortSignal
  /** @param ends the number of the workflow's newest ending */
  onStored(waits: readonly Wait[], ends: number): void
  onRefused(wait: Wait, error: unknown): void
}

export class WaitSender {
  readonly #host: WaitSenderHost
  readonly #unsent: Wait[] = []

  constructor(host: WaitSenderHost) {
    this.#host = host
  }

  get isIdle(): boolean {
    return this.#unsent.length === 0
  }

  add(wait: Wait): void {
    if (this.#unsent.push(wait) === 1) setImmediate(() => void this.#sendAll())
  }

  async #sendAll(): Promise<void> {
    const { parent, ask, signal, onRefused } = this.#host
    const { queue, n, lease } = parent
    while (!this.isIdle && !signal.aborted) {
      const part = this.#unsent.slice(0, LIMITS.waits.inRequest)
      const waits = part.map(({ kind, name, index, ms }) => ({ kind, name, index, ms }))
      try {
        const reply = await ask('wait:add', { queue, n, lease, waits })
        if (!signal.aborted) this.#noteStored(part, reply as AddedWaits, reply.timestamp as number)
      } catch (error) {
        for (const wait of part) if (!signal.aborted) onRefused(wait, error)
      }
      this.#unsent.splice(0, part.length)
    }
  }

  #noteStored(part: readonly Wait[], { waits, ends }: AddedWaits, serverNow: number): void {
    // The reply lists no waits if the job is closed, which means done or dropped.
    if (waits.length === 0) throw new CallError('lease_lost', `job ${this.#host.parent.n} is closed`, false)
    for (const [index, { state, until }] of waits.entries())
      if (state === 'open' && until != null) void this.sendAgain(part[index]!, until - serverNow)
    this.#host.onStored(part, ends)
  }

  /**
   * Sends the wait again after `ms`, when its time is over, unless it has ended by then. For a job that still runs,
   * this is that request.
   */
  async sendAgain(wait: Wait, ms: number): Promise<void> {
    const { signal } = this.#host
    await pause(Math.min(Math.max(ms, RETRY_PAUSE_MS), LONGEST_TIMER_MS), signal)
    if (!signal.aborted && !wait.hasEnded) this.add(wait)
  }
}
