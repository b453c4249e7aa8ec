/**
 * Stores the steps of one attempt at a workflow for one target queue, in their order, with one request at a time. The
 * servers accept or refuse a request as a whole, so a refused one is halved until the step at fault is alone. If the
 * target queue is full, that step waits and is tried again.
 */
import { type Bell, createBell, pause } from '../../../platform/base/waiting.ts'
import { LIMITS } from '../../../protocol/limits.ts'
import { CallError } from '../../error.ts'
import type { Warn } from '../../warnings.ts'
import { type Packed, partsOf } from '../parts.ts'
import { RETRY_PAUSE_MS } from '../polling.ts'
import type { Ask, Parent } from './step.ts'

/** These refusals may be caused by only some steps of a request. */
const PER_JOB_CODES: readonly string[] = ['bad_request', 'too_large', 'full', 'already_exists']
/** The servers store each refusal, so the pause between two tries on a full queue doubles, up to this. */
const MAX_PAUSE_MS = 4000

/** `key` identifies it in the record. `n` is its job number, or 0 until it is stored. */
export type Step = Packed & { name: string; key: string; n: number }

export type SenderHost = {
  parent: Parent
  ask: Ask
  warn: Warn
  /** Aborted when the attempt has ended. */
  signal: AbortSignal
  onStored(steps: readonly Step[]): void
  onRefused(step: Step, error: unknown): void
  /** Called when `isFull` or `isWithdrawing` may have changed. */
  onChange(): void
  /** Called for a withdrawn step that will not be stored. */
  onWithdrawn(step: Step): void
}

export class StepSender {
  /** Whether the next step waits because its queue is full. */
  isFull = false
  /** Ring this when a step in the queue has ended, so that a waiting step is tried again at once. */
  readonly capacityFreed: Bell
  readonly #host: SenderHost
  readonly #queue: string
  readonly #unsent: Step[] = []
  /** The keys of the cancelled steps among those. */
  readonly #withdrawn = new Set<string>()
  #isSending = false
  /** The most steps in the next request. It is halved after a refusal, and doubled after a success. */
  #batchSize: number = LIMITS.leaseJobs
  #pauseMs = RETRY_PAUSE_MS

  constructor(queue: string, host: SenderHost) {
    this.#queue = queue
    this.#host = host
    this.capacityFreed = createBell(host.signal)
  }

  get isIdle(): boolean {
    return this.#unsent.length === 0
  }

  /** Whether it is still open if a withdrawn step will be stored. */
  get isWithdrawing(): boolean {
    return this.#withdrawn.size > 0
  }

  /** Leaves out these steps, unless they are stored, or the request that is under way stores them. */
  withdraw(keys: ReadonlySet<string>): void {
    for (const { key } of this.#unsent) if (keys.has(key)) this.#withdrawn.add(key)
    if (this.isWithdrawing) this.capacityFreed.ring()
  }

  add(step: Step): void {
    this.#unsent.push(step)
    if (this.#isSending) return
    this.#isSending = true
    setImmediate(() => void this.#sendAll())
  }

  async #sendAll(): Promise<void> {
    for (this.#leaveOutWithdrawn(); !this.isIdle && !this.#host.signal.aborted; this.#leaveOutWithdrawn()) {
      // `part` is as many of the next steps as fit into one request. `hush` resets the bell for this try.
      const part = partsOf(this.#unsent.slice(0, this.#batchSize))[0]!
      this.capacityFreed.hush()
      try {
        await this.#send(part)
      } catch (error) {
        if (!this.#host.signal.aborted) await this.#handleRefusal(part, error)
      }
    }
    this.#isSending = false
  }

  #leaveOutWithdrawn(): void {
    if (!this.isWithdrawing) return
    for (const step of this.#unsent.splice(0))
      if (this.#withdrawn.has(step.key)) this.#host.onWithdrawn(step)
      else this.#unsent.push(step)
    this.#withdrawn.clear()
    this.isFull = false
    this.#host.onChange()
  }

  async #send(part: readonly Step[]): Promise<void> {
    const { ask, parent, signal } = this.#host
    const to = this.#queue
    const { queue, n, lease, inherit } = parent
    const jobs = part.map(({ fields }) => fields)
    const reply = await ask('step:add', { queue, n, lease, inherit, to, jobs })
    for (const [index, number] of (reply.ns as number[]).entries()) part[index]!.n = number
    // The number 0 means that the servers have not stored that step, and want it again.
    const stored = part.filter((step) => step.n > 0)
    const toResend = part.filter((step) => step.n === 0)
    this.#unsent.splice(0, part.length, ...toResend)
    this.#batchSize = Math.min(2 * this.#batchSize, LIMITS.leaseJobs)
    this.#pauseMs = RETRY_PAUSE_MS
    this.isFull = false
    if (stored.length > 0) this.#host.onStored(stored)
    else await pause(RETRY_PAUSE_MS, signal)
  }

  /**
   * Prepares the next try, or gives up. The cases are, in order:
   * 1. The cluster has no capacity for links, so all unsent steps are refused.
   * 2. Only some steps may be at fault, so the request is halved.
   * 3. The queue is full, so the step waits.
   * 4. The refusal is final.
   */
  async #handleRefusal(part: readonly Step[], error: unknown): Promise<void> {
    const { code = '', reason, description: why } = error instanceof CallError ? error : ({} as Partial<CallError>)
    const { parent, warn } = this.#host
    const logFields = { queue: parent.queue, n: parent.n, why }
    if (reason === 'too_many_steps') {
      for (const step of this.#unsent.splice(0)) this.#host.onRefused(step, error)
    } else if (part.length > 1 && PER_JOB_CODES.includes(code)) this.#batchSize = part.length >> 1
    else if (code === 'full') {
      this.#batchSize = 1
      this.isFull = true
      this.#host.onChange()
      if ((await this.capacityFreed.wait(this.#pauseMs)) || this.#pauseMs === MAX_PAUSE_MS) return
      this.#pauseMs = Math.min(2 * this.#pauseMs, MAX_PAUSE_MS)
      if (this.#pauseMs === MAX_PAUSE_MS) warn('a job waits, because the queue of its step is full', logFields)
    } else {
      this.isFull = false
      for (const step of this.#unsent.splice(0, part.length)) this.#host.onRefused(step, error)
    }
  }
}
