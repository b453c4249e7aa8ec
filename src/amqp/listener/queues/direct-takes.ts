/**
 * How the consumers of a replicated queue wait while the listener calls its server directly. Their take is *idle*: it
 * has sent nothing, and ends in one of three ways.
 *
 * - The server's watch says that the queue has work (D36). The take is sent then.
 * - The listener stores several messages. The take is sent directly behind them, and shares their commit.
 * - The listener stores a single message. That request is a *handover*: it also leases the job, and stands in for the
 *   take (D37).
 */
import { onAbort } from '../../../platform/base/waiting.ts'
import type { WatchEnd, WatchedQueue } from '../../../protocol/direct-link.ts'
import type { Data } from '../../../protocol/envelope.ts'
import type { Message } from '../message.ts'
import type { Term } from '../term.ts'
import type { NativeJob, NativeLease } from './native.ts'
import { RECENT_MS } from './recent-messages.ts'

export const noLease = (): NativeLease => ({ jobs: [], lease: 0, leaseMs: 0, backlog: undefined })

/**
 * For each job of a request, the message as it was published. It is undefined unless a delivery may use it in place of
 * the job's line: reading that line must give exactly this message, and the job must have no priority or delay.
 */
export type Originals = readonly (Message | undefined)[]

export type DirectQueue = {
  readonly term: Term
  watched(): WatchedQueue
  /** The fields with which a request to store a message asks for its lease too. */
  holder(): Data
  /** Sends an `enqueue` to the queue's channel. */
  store(fields: Data, bytes: number): Promise<Data>
  /** Gives back the job of a handover. It also resolves if the job or its queue has gone. */
  release(n: number): Promise<unknown>
}

type IdleTake = {
  /** It is aborted when the consumers stop waiting. */
  endPoll: AbortSignal
  /** Sends a take that does not wait. */
  send(): Promise<NativeLease>
  /** Gives the consumers the result of a request. Call it in the same tick in which the take was found idle. */
  end(lease: Promise<NativeLease>): void
}

export class DirectTakes {
  readonly #queue: DirectQueue
  #idle: IdleTake | null = null
  /** Until this time the consumers count as keeping up, so that the queue's next jobs are the recent messages. */
  #keepsUpUntil = 0
  /** Whether the last jobs were stored in time for a delivery from memory. A late handover costs two more commits. */
  #wasPrompt = true
  /** Until this time they count as close behind. New messages stay in memory then, so that they can keep up again. */
  #isCloseUntil = 0
  /** The cluster's time of the last list of jobs that was stored. */
  #storedAt = Number.POSITIVE_INFINITY

  constructor(queue: DirectQueue) {
    this.#queue = queue
  }

  /** Whether a take can expect to find all its messages in memory. */
  get hasMessages(): boolean {
    return performance.now() < this.#keepsUpUntil
  }

  /**
   * Waits until a take has brought jobs, or the signal is aborted.
   * @param send sends a take that does not wait
   * @returns null if the take must wait in a broker instead
   */
  async wait(endPoll: AbortSignal, send: () => Promise<NativeLease>): Promise<NativeLease | null> {
    let wasInVain = false
    while (!endPoll.aborted) {
      const end = await this.#stayIdle(endPoll, send)
      if (end === null) break
      // The queue has work that a take does not get, and a broker knows how often to try.
      if (end === 'poll' || (end === 'already' && wasInVain)) return null
      wasInVain = typeof end === 'string'
      const lease = await (typeof end === 'string' ? send() : end.lease)
      if (lease.jobs.length > 0) return lease
    }
    return noLease()
  }

  /** Stores jobs. Only one call at a time. @returns their numbers */
  async enqueue(jobs: Data[], bytes: number, originals: Originals): Promise<number[]> {
    const { term } = this.#queue
    const idle = this.#idle
    const sentAt = performance.now()
    const mayHandOver = !term.disk.isFull && this.#wasPrompt
    if (idle !== null && jobs.length === 1 && originals[0] !== undefined && mayHandOver)
      return [await this.#handOver(idle, jobs[0]!, bytes, originals[0])]
    const stored = this.#queue.store({ jobs }, bytes)
    if (idle !== null) {
      this.#keepsUpUntil = originals.includes(undefined) ? 0 : sentAt + RECENT_MS
      idle.end(idle.send())
    }
    const { ns, timestamp } = (await stored) as { ns: number[]; timestamp: number }
    this.#wasPrompt = performance.now() < sentAt + RECENT_MS
    this.#storedAt = timestamp
    const staysInMemory = this.hasMessages || performance.now() < this.#isCloseUntil
    for (const [index, original] of staysInMemory ? originals.entries() : [])
      if (original !== undefined) term.recent.add(ns[index]!, { timestamp, meta: jobs[index]!.meta, original }, sentAt)
    return ns
  }

  /**
   * Completes the jobs of a take that was sent with `hasMessages`.
   * @returns false if one is not in memory, so that the take must be repeated for the lines
   */
  async recall(jobs: NativeJob[]): Promise<boolean> {
    const { recent } = this.#queue.term
    // The answer to an `enqueue` in the same commit is handled by promises that are still pending.
    if (!recent.has(jobs.at(-1)!.n)) await new Promise((resolve) => process.nextTick(resolve))
    const found = jobs.map(({ n }) => recent.remove(n))
    const hasAll = !found.includes(undefined)
    this.#keepsUpUntil = hasAll ? performance.now() + RECENT_MS : 0
    if (hasAll) for (const [index, job] of jobs.entries()) Object.assign(job, found[index])
    return hasAll
  }

  /** Takes note of jobs that have come with their lines. If the last was in memory too, so are those behind it. */
  noteRead(jobs: readonly NativeJob[]): void {
    if (jobs.length === 0) return
    const now = performance.now()
    const found = jobs.map(({ n }) => this.#queue.term.recent.remove(n))
    if (found.at(-1) !== undefined) this.#keepsUpUntil = now + RECENT_MS
    this.#isCloseUntil = this.#storedAt - jobs.at(-1)!.timestamp < RECENT_MS / 2 ? now + RECENT_MS : 0
  }

  /** @returns null if the signal is aborted */
  async #stayIdle(
    endPoll: AbortSignal,
    send: IdleTake['send'],
  ): Promise<WatchEnd | { lease: Promise<NativeLease> } | null> {
    let cancelWatch = (): void => {}
    let forgetSignal = (): void => {}
    const end = await new Promise<WatchEnd | { lease: Promise<NativeLease> } | null>((resolve) => {
      const stop = (why: Parameters<typeof resolve>[0]): void => {
        if (this.#idle === idle) this.#idle = null
        resolve(why)
      }
      const idle: IdleTake = { endPoll, send, end: (lease) => stop({ lease }) }
      this.#idle = idle
      forgetSignal = onAbort(endPoll, () => stop(null))
      cancelWatch = this.#queue.term.link.watchQueue(this.#queue.watched(), stop)
    })
    cancelWatch()
    forgetSignal()
    return end
  }

  /** @returns the number of the job, once a consumer's take has it, or it waits in the queue */
  async #handOver(idle: IdleTake, job: Data, bytes: number, original: Message): Promise<number> {
    const { term } = this.#queue
    const [sentAt, holder] = [performance.now(), this.#queue.holder()]
    let endTake: ((lease: NativeLease) => void) | null = null
    idle.end(
      new Promise((resolve) => {
        endTake = resolve
      }),
    )
    const end = (lease = noLease()): boolean => {
      const isWaiting = endTake !== null
      endTake?.(lease)
      endTake = null
      return isWaiting
    }
    // F5: neither the queue's methods nor its other jobs wait for a message for which the disks have no room.
    const forgetSignal = onAbort(idle.endPoll, () => end())
    const forgetDisk = term.disk.watch(() => end())
    try {
      const reply = await this.#queue.store({ meta: job.meta, payload: job.payload, ...holder }, bytes)
      const { n, timestamp, lease_ms: leaseMs } = reply as { n: number; timestamp: number; lease_ms: number }
      const now = performance.now()
      this.#wasPrompt = now < sentAt + RECENT_MS
      this.#keepsUpUntil = reply.lease === undefined ? 0 : now + RECENT_MS
      if (reply.lease === undefined) return n
      const leased: NativeJob = { n, attempt: 1, timestamp, meta: job.meta, original }
      if (holder.lineup !== undefined) leased.failures = 0
      const isTaken = this.#wasPrompt && end({ jobs: [leased], lease: n, leaseMs, backlog: undefined })
      // The queue's next message is sent only afterwards, and so cannot overtake this one.
      if (!isTaken) await this.#queue.release(n)
      return n
    } finally {
      forgetSignal()
      forgetDisk()
      end()
    }
  }
}
