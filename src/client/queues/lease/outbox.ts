/**
 * Sends the outcomes of a lease's attempts, such as results and failures, to the cluster. An attempt is `ended` when
 * its outcome is added here, and `settled` when the cluster has answered it. Only one batch is under way at a time,
 * with as many waiting outcomes as fit. So the outcomes of a serial queue arrive in order.
 */
import { countFitting, type Finishing, finishByParent } from '../finish.ts'
import type { Outcome } from '../job.ts'
import type { AttemptStates } from './states.ts'

export type OutboxHost = Finishing & {
  /** Called in a serial queue when an outcome was refused. No further job may begin. */
  onBroken(): void
  /** Called when a batch is answered. */
  onSettled(): void
  /** Called when all outcomes so far are answered. */
  onDrained(): void
}

/** Longer outcomes may need an upload, for which the worker's free slots must not wait. */
const MAX_BYTES_WITH_TAKE = 32 * 1024

export class Outbox {
  readonly #states: AttemptStates
  readonly #host: OutboxHost
  #unsent: Outcome[] = []
  #isSending = false
  #isSendPlanned = false
  /**
   * Set in a serial queue when an outcome was refused. The later jobs are released, so that they run again after it.
   */
  #isOrderBroken = false

  constructor(states: AttemptStates, host: OutboxHost) {
    this.#states = states
    this.#host = host
  }

  get hasUnsent(): boolean {
    return this.#unsent.length > 0
  }

  /** Whether the servers would let the request with the unsent outcomes take jobs. */
  get suitsTake(): boolean {
    let bytes = 0
    for (const outcome of this.#unsent) {
      if (outcome.kind === 'done' && outcome.send.length > 0) return false
      bytes += outcome.bytes
    }
    return bytes <= MAX_BYTES_WITH_TAKE
  }

  /** Marks the attempt as ended. Its outcome is kept until `send` or `sendSoon`. */
  add(outcome: Outcome): void {
    this.#states.move(outcome.job, 'ended')
    this.#unsent.push(outcome)
  }

  /** Sends at the end of this turn of the event loop, so that jobs that end together share a request. */
  sendSoon(): void {
    if (this.#isSending || this.#isSendPlanned) return
    this.#isSendPlanned = true
    setImmediate(() => {
      this.#isSendPlanned = false
      void this.send()
    })
  }

  async send(): Promise<void> {
    if (this.#isSending) return
    this.#isSending = true
    while (this.hasUnsent) {
      if (this.#isOrderBroken) this.#unsent = this.#unsent.map(({ job }) => job.released())
      const outcomes = this.#unsent.splice(0, countFitting(this.#unsent, this.#host.isSerial))
      const isAccepted = await finishByParent(outcomes, this.#host)
      if (!isAccepted && this.#host.isSerial) {
        this.#isOrderBroken = true
        this.#host.onBroken()
      }
      for (const { job } of outcomes) this.#states.move(job, 'settled')
      this.#host.onSettled()
    }
    this.#isSending = false
    this.#host.onDrained()
  }
}
