/**
 * The *delivery order* of a queue that serves AMQP consumers. It orders the ready jobs as a quorum queue of RabbitMQ 4
 * does, and counts their failed deliveries. A queue has one from the first take that asks for it. In requests, in
 * snapshots and in the type `Queue`, its name is `lineup`.
 *
 * Jobs that have come back from a listener's consumers are first, in the order of their return. The others follow by
 * priority. If the order is `fair`, every third of those is the oldest, whatever its priority (invariant Q91 in
 * ../README.md).
 *
 * The ready jobs are in three heaps: `#returned`, `#prioritised` and `#ordinary`. A `strict` order needs only the first
 * two. Stored events must replay alike on all servers, so this class is part of the replicated state.
 */
import type { Data } from '../../../protocol/envelope.ts'
import { Heap, type Ranking } from '../heap.ts'
import type { Job } from '../job.ts'

export const DELIVERY_ORDER_KINDS = ['fair', 'strict'] as const
export type DeliveryOrderKind = (typeof DELIVERY_ORDER_KINDS)[number]

/** In a fair order, one in this many deliveries goes to the oldest job. Stored events depend on this value. */
const FAIR_CYCLE = 3

/**
 * The record of a job that has come back from a consumer. `place` sorts such jobs: it is the position of the event that
 * returned the job, plus a fraction for the job's index in that event. With `isAtBack`, the job waits behind the others
 * instead of going first. `refunded` is the number of its deliveries that its `attempt` does not count.
 */
type Return = { place: number; isAtBack: boolean; failures: number; refunded: number }

/** The fields of a take's reply. `order` is missing if the lease has chosen its jobs by number. */
export type DeliveryOrderReply = { order?: number[]; returns?: [n: number, failures: number, refunded: number][] }

export type StoredDeliveryOrder = {
  kind: DeliveryOrderKind
  turn?: number
  returns?: [n: number, Return][]
  lastLease?: { n: number; order: number[] } | undefined
  exhausted?: [n: number, bytes: number][]
}

/** The dead jobs that have passed the delivery limit of an AMQP queue. Its `limit` does not count them (Q94). */
export const countExhausted = ({ lineup }: { lineup: DeliveryOrder | undefined }): number => lineup?.exhausted.size ?? 0

const byPriority = (job: Job): number => 0 - job.priority

export class DeliveryOrder implements Ranking<Job> {
  /** The messages that are kept as dead jobs after passing their delivery limit, with their sizes in bytes. */
  exhausted = new Map<number, number>()
  readonly #kind: DeliveryOrderKind
  /** An entry changes only while its job is not ready, because it decides the job's heap and key. */
  readonly #returns: Map<number, Return>
  readonly #placeOf = (job: Job): number => this.#returns.get(job.n)?.place ?? job.n
  readonly #returned = new Heap(this.#placeOf)
  readonly #prioritised = new Heap(byPriority)
  /** Empty unless the order is fair. */
  readonly #ordinary = new Heap(this.#placeOf)
  /** Where the queue is in the cycle of a fair order, counted from 0. */
  #turn: number
  /** The order of the last lease's jobs, for its reply. A listener makes one take at a time, so one lease suffices. */
  #lastLease: StoredDeliveryOrder['lastLease']

  constructor({ kind, turn = 0, returns, lastLease, exhausted = [] }: StoredDeliveryOrder) {
    this.#kind = kind
    this.#turn = turn
    this.#returns = new Map(returns)
    this.#lastLease = lastLease
    for (const [n, bytes] of exhausted) this.exhausted.set(n, bytes)
  }

  store(): StoredDeliveryOrder {
    const stored = { kind: this.#kind, turn: this.#turn, returns: [...this.#returns], lastLease: this.#lastLease }
    return this.exhausted.size === 0 ? stored : { ...stored, exhausted: [...this.exhausted] }
  }

  get size(): number {
    return this.#returned.size + this.#prioritised.size + this.#ordinary.size
  }

  get first(): Job | undefined {
    if (this.#returned.size > 0) return this.#returned.first
    const prioritised = this.#prioritised.first
    const ordinary = this.#ordinary.first
    if (prioritised === undefined || ordinary === undefined) return prioritised ?? ordinary
    const isTurnOfOldest = this.#turn === FAIR_CYCLE - 1
    return isTurnOfOldest && this.#placeOf(ordinary) < prioritised.n ? ordinary : prioritised
  }

  add(job: Job): void {
    this.#heapOf(job).add(job)
  }

  remove(job: Job): void {
    this.#heapOf(job).remove(job)
  }

  visitAll(visit: (job: Job) => void): void {
    for (const heap of [this.#returned, this.#prioritised, this.#ordinary]) heap.visitAll(visit)
  }

  noteTaken(job: Job): void {
    if (!this.#isAtFront(job)) this.#turn = (this.#turn + 1) % FAIR_CYCLE
  }

  /** A job that has reached no consumer gives its turn back. */
  noteReleased(job: Job): void {
    if (!this.#isAtFront(job)) this.#turn = (this.#turn + FAIR_CYCLE - 1) % FAIR_CYCLE
  }

  notePurge(): void {
    this.#turn = 0
    this.exhausted = new Map()
  }

  /** For a dead job. A retry gives it all its deliveries again. */
  noteExhausted(job: Job, bytes: number): void {
    this.forget(job)
    this.exhausted.set(job.n, bytes)
  }

  /** @param jobs those of a listener's new lease, in the order in which it has chosen them */
  noteLease(n: number, jobs: readonly Job[]): void {
    const isByNumber = jobs.every((job, index) => index === 0 || jobs[index - 1]!.n < job.n)
    this.#lastLease = isByNumber ? undefined : { n, order: jobs.map((job) => job.n) }
  }

  /**
   * Records that jobs come back from consumers; call it while they are still leased. Each take has raised a job's
   * `attempt`, and this refunds the deliveries that did not fail. Afterwards `attempt` is the number of failures, but
   * at least 1, which shows that the job may have been delivered (Q92).
   * @param lists `uncounted` has the jobs that have not failed, and `to_back` those that must not go to the front
   */
  noteReturns(jobs: readonly Job[], position: number, lists: Data): void {
    const uncounted = setOf(lists.uncounted)
    const toBack = setOf(lists.to_back)
    for (const [index, job] of jobs.entries()) {
      const { failures = 0, refunded = 0 } = this.#returns.get(job.n) ?? {}
      const hasFailed = !uncounted.has(job.n)
      // A job's first return keeps its attempt, and that attempt also pays for the job's first failure.
      const isRefunded = this.#returns.has(job.n) && job.attempt > 1 && (!hasFailed || failures === 0)
      if (isRefunded) job.attempt--
      this.#returns.set(job.n, {
        place: position + index / jobs.length,
        isAtBack: this.#kind === 'fair' && toBack.has(job.n),
        failures: failures + Number(hasFailed),
        refunded: refunded + Number(isRefunded),
      })
    }
  }

  /** For a job that is not ready. */
  forget({ n }: Job): void {
    this.#returns.delete(n)
  }

  replyFor(lease: number, leased: readonly Job[]): DeliveryOrderReply {
    const returns: DeliveryOrderReply['returns'] = []
    for (const { n } of leased) {
      const returnRecord = this.#returns.get(n)
      if (returnRecord !== undefined) returns.push([n, returnRecord.failures, returnRecord.refunded])
    }
    return this.#lastLease?.n === lease ? { returns, order: this.#lastLease.order } : { returns }
  }

  #isAtFront({ n }: Job): boolean {
    return this.#returns.get(n)?.isAtBack === false
  }

  #heapOf(job: Job): Heap<Job> {
    const returnRecord = this.#returns.get(job.n)
    if (returnRecord !== undefined) return returnRecord.isAtBack ? this.#ordinary : this.#returned
    return this.#kind === 'strict' || job.priority > 0 ? this.#prioritised : this.#ordinary
  }
}

const setOf = (list: unknown): Set<unknown> => new Set(Array.isArray(list) ? list : [])
