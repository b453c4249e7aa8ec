/** Q94: a message at the default delivery limit stays as a dead job, which only a retry gives to a consumer again. */
import type { Line } from '../cluster/log.ts'
import type { Ledger } from './ledger.ts'
import { type Copy, fail, type QueueRecord, REASONS } from './records.ts'

const mustStay = ({ plan }: QueueRecord): boolean =>
  plan.version !== undefined && plan.deliveryLimit === undefined && !plan.deadTo?.length

export class ExhaustedJobs {
  readonly #ledger: Ledger
  readonly #dead = new Map<number, Copy>()

  constructor(ledger: Ledger) {
    this.#ledger = ledger
  }

  /** Call this before the line counts as a failed delivery. */
  take(queue: QueueRecord, { op, exhausted = [], done = [], jobs = [], leased = [] }: Line): void {
    for (const { n } of exhausted as { n: number }[])
      this.#die(queue.jobs.get(n) ?? fail('doubled', `job ${n} dies twice`))
    if (op === 'finish' && mustStay(queue))
      for (const { n, result } of done as { n: number; result?: string }[])
        if (result === 'delivery_limit') fail('lost', `${queue.jobs.get(n)} is deleted at the default delivery limit`)
    for (const n of leased) if (this.#isDead(queue, n)) fail('doubled', `the dead job ${n} is handed out`)
    for (const n of op === 'retry' || op === 'drop' ? (jobs as number[]) : []) {
      if (!this.#isDead(queue, n)) continue
      if (op === 'drop') fail('lost', `the dead job ${n} is dropped`)
      this.#revive(this.#dead.get(n)!)
    }
  }

  #isDead(queue: QueueRecord, n: number): boolean {
    return this.#dead.get(n)?.queue === queue
  }

  #die(copy: Copy): void {
    if (!mustStay(copy.queue) || !REASONS.delivery_limit!(copy, performance.now()))
      fail('lost', `${copy} becomes a dead job, and has not passed the default delivery limit`)
    this.#ledger.count('message kept as a dead job')
    this.#dead.set(copy.n, copy)
    copy.queue.drops++
    this.#ledger.close(copy)
  }

  #revive(copy: Copy): void {
    this.#ledger.count('dead message retried')
    this.#dead.delete(copy.n)
    Object.assign(copy, { lease: null, holder: null, attempts: 0, deliveries: 0, countedReturns: 0 })
    copy.queue.jobs.set(copy.n, copy)
    copy.queue.copies.set(copy.message.id, copy)
    this.#ledger.noteLength(copy.queue)
  }
}
