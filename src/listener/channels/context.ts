/** What the parts of a channel share. */
import type { Budget } from '../budget.ts'
import type { Message } from '../message.ts'
import type { Queue } from '../queues/queue.ts'
import type { Exchange } from '../routing/exchange.ts'
import type { Vhost } from '../vhost.ts'
import { type Refusal, refuse } from '../wire/refusal.ts'

/** The name under which a client consumes direct replies. The queue behind it has a suffix. */
export const REPLY_TO = 'amq.rabbitmq.reply-to'

/** What a channel needs of its connection. The object itself owns exclusive queues. */
export type Link = {
  readonly vhost: Vhost
  readonly user: string
  /** Whether the client understands a `basic.cancel` from the server. */
  readonly hearsCancels: boolean
  /** Whether the client has so much to read that it gets no deliveries. */
  readonly isFull: boolean
  /** For its publishes that are not stored yet. */
  readonly unconfirmed: Budget
  send(channel: number, name: string, fields?: object, message?: Message): void
  /** Count what the connection's channels hold together. @throws {Refusal} beyond a limit */
  holdUnfinished(bytes: number): void
  addConsumers(count: number): void
}

export class ChannelContext {
  readonly link: Link
  readonly vhost: Vhost
  /** Closes the channel because of work that has failed after its method. */
  readonly fail: (refusal: Refusal) => void
  /** It stands for a queue whose name is left empty. */
  lastQueue: string | null = null
  /** The queue for direct replies, while the channel consumes them. */
  replyQueue: string | null = null
  isClosed = false
  readonly #id: number
  #pending = 0
  #onSettled: (() => void)[] = []

  constructor(link: Link, id: number, fail: (refusal: Refusal) => void) {
    this.link = link
    this.vhost = link.vhost
    this.fail = fail
    this.#id = id
  }

  /** Null if no publish or outcome of this channel is under way. A method with a reply waits for those. */
  get settled(): Promise<void> | null {
    return this.#pending === 0 ? null : new Promise((resolve) => this.#onSettled.push(resolve))
  }

  /** Call `end` once for each call of this. */
  begin(): void {
    this.#pending++
  }

  readonly end = (): void => {
    if (--this.#pending === 0) for (const resolve of this.#onSettled.splice(0)) resolve()
  }

  /** @param work it must not reject */
  track(work: Promise<unknown>): void {
    this.begin()
    void work.then(this.end)
  }

  send(name: string, fields?: object, message?: Message): void {
    if (!this.isClosed) this.link.send(this.#id, name, fields, message)
  }

  queueName(given: string): string {
    return given === '' ? (this.lastQueue ?? refuse('NOT_FOUND', 'no previously declared queue')) : withoutBreaks(given)
  }

  /** @returns undefined if there is no such queue  @throws {Refusal} if it belongs to another connection */
  findQueue(given: string): Queue | undefined {
    const queue = this.vhost.queues.get(this.queueName(given))
    return queue === undefined || queue.owner === null || queue.owner === this.link ? queue : refuseLocked(queue)
  }

  queue(given: string): Queue {
    return this.findQueue(given) ?? refuse('NOT_FOUND', `no queue '${this.queueName(given)}' in vhost '/'`)
  }

  exchange(name: string): Exchange {
    return this.vhost.exchanges.get(name) ?? refuse('NOT_FOUND', `no exchange '${name}' in vhost '/'`)
  }
}

/** RabbitMQ drops these from names. */
export const withoutBreaks = (name: string): string => name.replace(/[\r\n]/g, '')

export const refuseLocked = ({ name }: Queue): never =>
  refuse('RESOURCE_LOCKED', `cannot obtain exclusive access to locked queue '${name}' in vhost '/'`)
