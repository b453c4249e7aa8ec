/** Moves large bodies to the cluster and back, and limits how many of them are in memory (D8). */

import { randomUUID } from 'node:crypto'
import { callWithUploads } from '../../../client/large/commit.ts'
import { type Ask, fetchPieces, type Source } from '../../../client/large/transfer.ts'
import type { LargeValue } from '../../../client/large/value.ts'
import { Semaphore } from '../../../http/rpc/semaphore.ts'
import { fitBudget } from '../../../platform/base/budgets.ts'
import type { Data } from '../../../protocol/envelope.ts'
import type { Large } from '../../../protocol/large.ts'
import type { Budget } from '../budget.ts'
import { LISTENER_LIMITS } from '../limits.ts'
import type { Term } from '../term.ts'
import { Quota, type Share } from './quota.ts'

/** The transfers in each direction at a time. More would delay small messages. */
const AT_ONCE = 4

export class LargeBodies {
  /** For the bodies that publishers are sending, and those on their way to the cluster. */
  readonly arriving = new Quota(fitBudget('amqpArriving', LISTENER_LIMITS.arrivingBytes))
  readonly fetched = new Quota(fitBudget('amqpFetched', LISTENER_LIMITS.fetchedBytes))
  readonly #term: Term
  readonly #memory: Budget
  readonly #buffers: Budget
  /** F5: dead letters do not wait behind publishes. */
  readonly #uploads = { publish: new Semaphore(AT_ONCE), letter: new Semaphore(AT_ONCE) }
  /** For how many queues each body is on its way. */
  readonly #copies = new WeakMap<Buffer, number>()
  readonly #ask: Ask = (service, data) => this.#term.read(service, data, { isCopy: true, alone: true })

  constructor(term: Term, memory: Budget, buffers: Budget) {
    this.#term = term
    this.#memory = memory
    this.#buffers = buffers
  }

  /** A body counts once, however many queues get it. @param sign 1 before a copy is stored, and -1 afterwards */
  countCopy(body: Buffer, sign: number): void {
    const before = this.#copies.get(body) ?? 0
    this.#copies.set(body, before + sign)
    if (before > 0 && before + sign > 0) return
    this.#memory.add(sign * body.length)
    this.arriving.add(sign * body.length)
  }

  /**
   * Uploads the payloads of some jobs, each for its own `channel` or the given one.
   * @param commit gets the jobs with `large`, and must throw the refusal. After `expired` it is called again (H7).
   * @param channel for an `enqueue`, which may lack room, unlike follow-ups
   */
  async upload(jobs: Data[], commit: (jobs: Data[]) => Promise<void>, channel?: string): Promise<void> {
    // An upload for a follow-up also serves an `enqueue`.
    const [service, list] = channel === undefined ? ['queue.finish', 'send'] : ['enqueue', 'jobs']
    const write = { service, data: { channel, [list]: jobs }, id: randomUUID(), ask: this.#ask }
    const run = (): Promise<Data> =>
      callWithUploads({ ...write, commit: (data) => commit(data[list] as Data[]).then(() => ({})) })
    await this.#uploads[channel === undefined ? 'letter' : 'publish'].take(run, this.#term.ended)
  }

  /** Runs work that fetches a body, once there is room for that. The work must not wait for another fetch. */
  async withCapacityFor<Result>({ bytes }: Large, work: () => Promise<Result>): Promise<Result> {
    const counted = Math.max(bytes, fitBudget('amqpFetched', LISTENER_LIMITS.fetchedBytes) / AT_ONCE)
    const share = await new Promise<Share>((grant) => this.fetched.request(counted, grant))
    try {
      await this.#buffers.untilRoom(this.#term.ended)
      return await work()
    } finally {
      share.resize(0)
    }
  }

  /** Call this within `withCapacityFor`. @throws {CallError} if the pieces are erased, expired or damaged */
  fetch(source: Source, large: Large): Promise<LargeValue> {
    return fetchPieces(this.#ask, source, large)
  }
}
