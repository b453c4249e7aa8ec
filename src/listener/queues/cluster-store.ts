/** The messages of a replicated queue, which are the jobs of a native one. */
import { randomUUID } from 'node:crypto'
import { CallError } from '../../client/error.ts'
import type { Complain } from '../../platform/logger/complaints.ts'
import type { Data } from '../../protocol/envelope.ts'
import type { Budget } from '../budget.ts'
import { type Message, readExpiration, sizeOf, ttlOf } from '../message.ts'
import type { Term } from '../term.ts'
import { Finisher, type FollowUp } from './finisher.ts'
import { jobOf, messageOf } from './jobs.ts'
import type { Native, NativeView } from './native.ts'
import { Outbox } from './outbox.ts'
import {
  type Dated,
  type Ending,
  type Entry,
  type Forward,
  priorityOf,
  putAll,
  type Store,
  type Stored,
  type StoreEvents,
  type TakeOptions,
} from './store.ts'

const WAIT_MS = 25_000
/** About what a job's line has besides its message. */
const LINE_BYTES = 300
const NO_FOLLOW_UPS: readonly FollowUp[] = []

export type ClusterStoreOptions = {
  term: Term
  budget: Budget
  complain: Complain
  /** The queue's name in AMQP, and that of the listener. */
  name: string
  worker: string
  view: NativeView
  /** Asks the cluster whether it still has this queue's route. */
  isSaved(): Promise<boolean>
  mostPriority: number
}

export class ClusterStore implements Store {
  readonly isShared = true
  readonly native: Native
  length: number
  readonly #options: ClusterStoreOptions
  readonly #events: StoreEvents
  readonly #outbox: Outbox
  readonly #finisher: Finisher
  /** The jobs that are taken and not finished. */
  #held = 0
  /** The writes under way that change the number of ready jobs, and how many have begun in all. */
  #writes = { open: 0, begun: 0 }
  #isGone = false
  /** Whether another queue has the native name. A take may have got that one's jobs, which must still be finished. */
  #isReplaced = false
  /** The position at which the native queue was made. A new queue learns it from its first count. */
  #madeAt: number | undefined

  constructor(options: ClusterStoreOptions, events: StoreEvents) {
    const { term, view } = options
    const native = { queue: view.queue, channel: view.channel }
    this.native = native
    this.length = view.waiting
    this.#madeAt = view.n
    this.#options = options
    this.#events = events
    this.#outbox = new Outbox((jobs) => term.write('enqueue', { channel: native.channel, jobs }, { isCopy: true }))
    this.#finisher = new Finisher(
      (fields) => term.write('queue.finish', { queue: native.queue, ...fields }, { isCopy: true }),
      (error) => this.#note(error, 'the outcome of a delivery was refused'),
      (count) => this.#hold(-count),
    )
  }

  now(): number {
    return this.#options.term.now()
  }

  whyNot(message: Message): string | null {
    const job = jobOf(message)
    return typeof job === 'string' ? job : null
  }

  put(message: Message, then: Stored): void {
    const { budget } = this.#options
    const job = this.#jobOf(message)
    if (this.#isGone || job === null) return then(this.#isGone ? 'the queue is deleted' : this.whyNot(message))
    budget.add(sizeOf(message))
    this.#begin(1)
    this.#outbox.add({
      job,
      bytes: LINE_BYTES + 2 * message.raw.length + message.body.length,
      onAnswer: (error) => {
        budget.add(-sizeOf(message))
        this.#writes.open--
        if (error === null) this.#events.onArrived(message)
        else {
          this.length--
          this.#note(error, 'a message was refused')
        }
        then(error === null ? null : error.message)
      },
    })
  }

  async take(max: number, { upto, hurry }: TakeOptions = {}): Promise<Entry[]> {
    const { term, name, worker } = this.#options
    if (hurry?.aborted) return []
    const [request, id] = [{ queue: this.native.queue, max, upto, worker }, randomUUID()]
    const waiting = term.write('queue.take', { ...request, wait_ms: hurry === undefined ? 0 : WAIT_MS }, { id, hurry })
    // A call that is hurried gives up soon. It may have got jobs all the same, which would stay in the term's lease.
    const again = (error: unknown): Promise<Data> =>
      error instanceof CallError && error.retriable ? term.write('queue.take', request, { id }) : Promise.reject(error)
    const reply = await this.#unlessGone(waiting.catch(again))
    const jobs = (reply?.jobs ?? []) as (Data & { n: number; attempt: number; timestamp: number })[]
    if (jobs.length > 0) this.#hold(jobs.length, reply!.lease_ms as number)
    this.length = Math.max(0, this.length - jobs.length)
    // A lease lists its jobs by number, although it has chosen them by priority.
    jobs.sort((a, b) => Number(b.priority ?? 0) - Number(a.priority ?? 0))
    return jobs.map((job) => {
      const message = messageOf(job, name)
      return { n: job.n, time: job.timestamp, ttl: ttlOf(message), message, attempt: job.attempt }
    })
  }

  finish(n: number, ending: Ending): Promise<void> {
    if (this.#isGone && !this.#isReplaced) return Promise.resolve()
    // The acks of one turn share their promise.
    const isAck = ending.how === 'done' && ending.forwards === undefined
    return isAck ? this.#finisher.add({ n, ending, followUps: NO_FOLLOW_UPS }) : this.#finishOther(n, ending)
  }

  async #finishOther(n: number, ending: Ending): Promise<void> {
    const forwards = (ending.how === 'done' && ending.forwards) || []
    const [followUps, others] = [[] as FollowUp[], [] as Forward[]]
    for (const forward of forwards) {
      const followUp = forward.store instanceof ClusterStore ? forward.store.#followUp(forward.message) : null
      if (followUp === null) others.push(forward)
      else followUps.push(followUp)
    }
    if (ending.how !== 'done') this.#begin(1)
    await this.#finisher.add({ n, ending, followUps })
    if (ending.how !== 'done') this.#writes.open--
    if (others.length > 0) await putAll(others)
  }

  async head(): Promise<Dated[]> {
    const request = { queue: this.native.queue, state: 'waiting', meta: true }
    const page = await this.#unlessGone(this.#options.term.readFresh('queue.jobs', request))
    return ((page?.jobs ?? []) as { n: number; timestamp: number; meta?: Data }[]).map(({ n, timestamp, meta }) => {
      const expiration =
        meta?.routing_key !== undefined && typeof meta.expiration === 'string' ? meta.expiration : undefined
      return { n, time: timestamp, ttl: readExpiration(expiration) ?? Number.POSITIVE_INFINITY }
    })
  }

  async count(): Promise<number> {
    const { open, begun } = this.#writes
    const { queues } = await this.#options.term.readFresh('queues', { queue: this.native.queue })
    const [view] = queues as NativeView[]
    if (view === undefined || !(this.knows(view) || (await this.#mayAdopt(view)))) {
      this.#lose(view !== undefined)
      return 0
    }
    this.#madeAt = view.n ?? this.#madeAt
    // Otherwise it is not known which writes the count includes.
    if (open === 0 && begun === this.#writes.begun) this.length = view.waiting
    return view.waiting
  }

  /** False for a later queue with this name. */
  knows({ channel, n = this.#madeAt }: NativeView): boolean {
    return channel === this.native.channel && n === (this.#madeAt ?? n)
  }

  async purge(): Promise<void> {
    await this.#unlessGone(this.#options.term.write('queue.purge', { queue: this.native.queue }))
    this.length = this.#writes.open
  }

  async destroy(): Promise<void> {
    if (this.#isGone) return
    this.#end()
    await this.#outbox.drained
    await this.#unlessGone(this.#options.term.write('queue.delete', { queue: this.native.queue }))
  }

  /** A later queue takes this one's place if it reads the same channel, and no erasure has removed the routes. */
  async #mayAdopt({ channel }: NativeView): Promise<boolean> {
    return channel === this.native.channel && this.#options.isSaved()
  }

  #jobOf(message: Message): Data | null {
    const job = jobOf(message)
    const priority = priorityOf(message, this.#options.mostPriority)
    return typeof job === 'string' ? null : priority === 0 ? job : { priority, ...job }
  }

  /** A dead letter for this queue. @returns null if it does not fit */
  #followUp(message: Message): FollowUp | null {
    const job = this.#jobOf(message)
    if (job === null) return null
    const onSent = (): void => {
      this.length++
      this.#events.onArrived(message)
    }
    return { job: { channel: this.native.channel, ...job }, onSent, instead: () => putAll([{ store: this, message }]) }
  }

  #begin(added: number): void {
    this.length += added
    this.#writes.open++
    this.#writes.begun++
  }

  #hold(count: number, leaseMs?: number): void {
    if (this.#isGone) return
    this.#held += count
    this.#options.term.hold(count, leaseMs)
  }

  #end(): void {
    this.#hold(-this.#held)
    this.#isGone = true
  }

  #lose(isReplaced = false): void {
    if (this.#isGone) return
    this.#isReplaced = isReplaced
    this.#end()
    this.#events.onGone()
  }

  async #unlessGone(reply: Promise<Data>): Promise<Data | null> {
    try {
      return await reply
    } catch (error) {
      if (reasonOf(error) !== 'unknown_queue') throw error
      this.#lose()
      return null
    }
  }

  #note(error: unknown, what: string): void {
    const { term, complain, name } = this.#options
    const reason = reasonOf(error)
    // The refusal of a message is about the channel, and does not say whether another queue has the native name.
    if (reason === 'unknown_queue' || reason === 'other_channel') this.#events.onDoubt()
    else if (!term.ended.aborted) complain(what, { queue: name, why: (error as Error).message })
  }
}

const reasonOf = (error: unknown): unknown => (error instanceof CallError ? error.reason : undefined)
