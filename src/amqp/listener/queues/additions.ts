/**
 * Adds messages to a native queue in their order. Separate parts could overtake each other, so one list of jobs is
 * under way at a time, and the next is gathered meanwhile (D53).
 */
import type { CallError } from '../../../client/error.ts'
import type { Data } from '../../../protocol/envelope.ts'
import { LIMITS } from '../../../protocol/limits.ts'
import { counts } from '../counts.ts'
import type { Message } from '../message.ts'
import { isRefused, type Term } from '../term.ts'
import { Part, type Source } from '../turns.ts'
import { type Delay, DelayClock } from './delay-clock.ts'

export type Outgoing = {
  job: Data
  bytes: number
  /**
   * The message as it was published. It is undefined unless a delivery may use it in place of the job's line: reading
   * that line must give exactly this message, and the job must have no priority or delay.
   */
  original: Message | undefined
  delay: Delay | undefined
  /** Gets null once the job is stored. */
  onAnswer(error: Error | null): void
}

/** Jobs with their numbers. `timestamp` is the cluster's time, and `sentAt` is on the steady clock. */
export type StoredList = { list: readonly Outgoing[]; numbers: readonly number[]; timestamp: number; sentAt: number }

export type AddedQueue = {
  readonly term: Term
  readonly channel: string
  /** The part leaves in this turn. @param hasOriginals whether all its jobs have theirs */
  onSending(part: Part, hasOriginals: boolean): void
  /** Called before the jobs get their answers. */
  onStored(stored: StoredList): void
  warn(text: string): void
}

/** The limit of the cluster is for the lines, which are longer than the messages. */
const LIST_BYTES = 0.6 * LIMITS.chainBytes

export class Additions implements Source {
  readonly kind = 'adding'
  readonly #queue: AddedQueue
  readonly #delays = new DelayClock()
  readonly #givingUp = new AbortController()
  #gathered: Outgoing[] = []
  /** The lists that were refused, and go before the gathered jobs. */
  readonly #again: Outgoing[][] = []
  /** Whether a list is under way, or waits for its turn. */
  #isBusy = false
  #hasAskedWhyFull = false
  /**
   * The servers keep every job with a priority in memory. When that is full, jobs are *demoted*: stored without their
   * priority. Until the last of those is taken, later jobs of at most their priority are too, or they would overtake.
   */
  readonly #demoted = { priority: 0, last: 0 }

  constructor(queue: AddedQueue) {
    this.#queue = queue
  }

  /** Says that the jobs without a priority up to this number have been taken. */
  noteTaken(n: number): void {
    if (n >= this.#demoted.last && !this.#isBusy) this.#demoted.priority = 0
  }

  add(outgoing: Outgoing): void {
    const { delay_ms: ms } = outgoing.job
    if (typeof ms === 'number' && ms > 0) outgoing.delay = { ms, since: performance.now() }
    this.#gathered.push(outgoing)
    if (this.#isBusy) return
    this.#isBusy = true
    this.#queue.term.turns.request(this)
  }

  /** Lets the list that is under way fail. Later ones fail without being sent, or a later queue might get them. */
  giveUp(reason: Error): void {
    this.#givingUp.abort(reason)
  }

  nextPart(): Part | null {
    const { term, channel } = this.#queue
    const signal = this.#givingUp.signal
    if (signal.aborted) return this.#failAll(signal.reason)
    const list = this.#again.shift() ?? this.#nextList()
    const sentAt = performance.now()
    let bytes = 0
    let hasOriginals = true
    for (let index = 0; index < list.length; index++) {
      bytes += list[index]!.bytes
      hasOriginals &&= list[index]!.original !== undefined
    }
    // A single job needs no event before its line.
    const data =
      hasOriginals && list.length === 1
        ? { channel, term: term.n, ...list[0]!.job }
        : { channel, term: term.n, jobs: list.map((one) => this.#jobToSend(one, sentAt)) }
    const part = new Part('enqueue', data, bytes, (error, reply) => {
      if (error === null) this.#noteStored(list, reply, sentAt)
      else this.#noteRefusal(list, error as CallError)
      this.#isBusy = this.#again.length + this.#gathered.length > 0
      if (this.#isBusy) term.turns.request(this)
    })
    part.signal = signal
    part.isChecked = hasOriginals
    this.#queue.onSending(part, hasOriginals)
    return part
  }

  #failAll(reason: Error): null {
    this.#isBusy = false
    for (const one of this.#again.splice(0).flat().concat(this.#gathered.splice(0))) one.onAnswer(reason)
    return null
  }

  #nextList(): Outgoing[] {
    const gathered = this.#gathered
    let count = 1
    let { bytes } = gathered[0]!
    for (; count < gathered.length && count < LIMITS.leaseJobs; count++) {
      bytes += gathered[count]!.bytes
      if (bytes > LIST_BYTES) break
    }
    return gathered.splice(0, count)
  }

  #jobToSend(outgoing: Outgoing, now: number): Data {
    const { job, delay, original } = outgoing
    if (original !== undefined) return job
    if (delay !== undefined) return { ...job, delay_ms: this.#delays.leftOf(delay, now) }
    return this.#isDemoted(outgoing) ? { ...job, priority: undefined } : job
  }

  readonly #isDemoted = ({ job }: Outgoing): boolean => (job.priority as number) <= this.#demoted.priority

  #noteStored(list: Outgoing[], reply: Data, sentAt: number): void {
    const numbers = (reply.ns ?? [reply.n]) as number[]
    const delays: Delay[] = []
    for (let index = 0; index < list.length; index++)
      if (list[index]!.delay !== undefined) delays.push(list[index]!.delay!)
    this.#delays.noteStored(delays, sentAt, performance.now())
    if (this.#demoted.priority > 0 && list.some(this.#isDemoted)) {
      this.#demoted.last = numbers.at(-1)!
      counts.demoted += list.filter(this.#isDemoted).length
      this.#queue.warn('messages wait without their priority, because the servers have too many with one')
    }
    this.#hasAskedWhyFull = false
    this.#queue.onStored({ list, numbers, timestamp: reply.timestamp as number, sentAt })
    for (let index = 0; index < list.length; index++) list[index]!.onAnswer(null)
  }

  #noteRefusal(list: Outgoing[], error: CallError): void {
    const priority = Math.max(...list.map(({ job }) => Number(job.priority ?? 0)))
    // A part that was resent gets only the stored code of its refusal. A new one learns the reason.
    this.#hasAskedWhyFull = !this.#hasAskedWhyFull && error.code === 'full' && !error.reason && priority > 0
    if (this.#hasAskedWhyFull) this.#again.unshift(list)
    else if (error.reason === 'no_memory' && priority > this.#demoted.priority) {
      this.#demoted.priority = priority
      this.#again.unshift(list)
    } else if (list.length > 1 && isRefused(error, 'too_large', 'full', 'bad_request', 'expired'))
      // These refusals may be about only some of the jobs, and have added none.
      this.#again.unshift(list.slice(0, list.length >> 1), list.slice(list.length >> 1))
    else for (const one of list) one.onAnswer(error)
  }
}
