/** What a quorum queue of RabbitMQ 4 gives to its only client (D29, D30). */
import { type Copy, deliveryLimitOf, NEVER, type QueuePlan } from './records.ts'

export type Modelled = { copy: Copy; priority: number; returns: number; failures: number }

export class QuorumModel {
  readonly #plan: QueuePlan
  readonly #returned: Modelled[] = []
  readonly #waiting: Modelled[] = []
  #taken = 0

  constructor(plan: QueuePlan) {
    this.#plan = plan
  }

  get length(): number {
    return this.#returned.length + this.#waiting.length
  }

  add(copy: Copy): void {
    const { priority = 4 } = copy.message
    const level = this.#plan.version === '4.2' ? Number(priority > 4) : Math.min(priority, 31)
    this.#waiting.push({ copy, priority: level, returns: 0, failures: 0 })
  }

  take(): Modelled | undefined {
    if (this.#returned.length > 0) return this.#returned.shift()
    if (this.#plan.version === '4.2' && ++this.#taken % 3 === 0) return this.#waiting.shift()
    const highest = Math.max(...this.#waiting.map(({ priority }) => priority))
    const index = this.#waiting.findIndex(({ priority }) => priority === highest)
    return this.#waiting.splice(index, 1)[0]
  }

  requeue(message: Modelled, isNack: boolean): void {
    const { version } = this.#plan
    const limit = deliveryLimitOf(this.#plan)
    message.returns++
    if (version === '4.2' || !isNack) message.failures++
    if (version === '4.2' && limit === NEVER) this.#waiting.push({ ...message, priority: 0 })
    else if (message.failures <= limit) this.#returned.push(message)
  }
}
