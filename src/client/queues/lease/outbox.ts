/**
 * Takes the attempts of a lease from `ended` to `settled`. One batch is under way at a time, with all outcomes that are
 * ready and fit, so those of a serial queue arrive in order.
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

export class Outbox {
  readonly #states: AttemptStates
  readonly #host: OutboxHost
  #unsent: Outcome[] = []
  #isSending = false
  #isSendPlanned = false
  /** Set in a serial queue when an outcome was refused. What has run since must run again, after that job. */
  #isBroken = false

  constructor(states: AttemptStates, host: OutboxHost) {
    this.#states = states
    this.#host = host
  }

  get hasUnsent(): boolean {
    return this.#unsent.length > 0
  }

  /** Ends the attempt. Its outcome waits for `send` or `sendSoon`. */
  add(outcome: Outcome): void {
    this.#states.move(outcome.job, 'ended')
    this.#unsent.push(outcome)
  }

  /** After the promises of this tick, so that the jobs that end together are finished together. */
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
      if (this.#isBroken) this.#unsent = this.#unsent.map(({ job }) => job.released())
      const outcomes = this.#unsent.splice(0, countFitting(this.#unsent, this.#host.isSerial))
      const isAccepted = await finishByParent(outcomes, this.#host)
      if (!isAccepted && this.#host.isSerial) {
        this.#isBroken = true
        this.#host.onBroken()
      }
      for (const { job } of outcomes) this.#states.move(job, 'settled')
      this.#host.onSettled()
    }
    this.#isSending = false
    this.#host.onDrained()
  }
}
