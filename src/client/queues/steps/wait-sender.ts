/** Stores the waits of one attempt, with one request at a time. */
import { pause } from '../../../platform/base/waiting.ts'
import { LIMITS } from '../../../protocol/limits.ts'
import type { AddedWaits } from '../../../protocol/steps.ts'
import { LONGEST_TIMER_MS } from '../../calls/waits.ts'
import { CallError } from '../../error.ts'
import { BUSY_MS } from '../polling.ts'
import type { Ask, Parent } from './step.ts'
import type { Wait } from './wait.ts'

export type WaitSenderHost = {
  parent: Parent
  ask: Ask
  /** Aborted when the attempt has ended. */
  signal: AbortSignal
  /** @param after a cursor before the ends of these waits  @param ends the job's newest end */
  onStored(waits: readonly Wait[], after: number, ends: number): void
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

  #noteStored(part: readonly Wait[], { waits, ends }: AddedWaits, now: number): void {
    if (waits.length === 0) throw new CallError('lease_lost', `job ${this.#host.parent.n} is closed`, false)
    for (const [index, { state, until }] of waits.entries())
      if (state === 'open' && until != null) void this.#sendAgain(part[index]!, until - now)
    this.#host.onStored(part, Math.min(...waits.map(({ end }) => (end > 0 ? end - 1 : ends))), ends)
  }

  /** Time ends a wait only in an event. A job that is not parked by then must cause that event itself. */
  async #sendAgain(wait: Wait, ms: number): Promise<void> {
    const { signal } = this.#host
    await pause(Math.min(Math.max(ms, BUSY_MS), LONGEST_TIMER_MS), signal)
    if (!signal.aborted && wait.ending === null) this.add(wait)
  }
}
