/**
 * Follows every message by what clients see, and by the lines of the log (lines.ts). It imports nothing of the
 * listener. Queues in memory write no lines, so it learns of a death in one only when the dead letter appears.
 */
import type { Message } from 'amqplib'
import {
  Copy,
  fail,
  idIn,
  mayBeDead,
  NEVER,
  type QueuePlan,
  QueueRecord,
  type Receiver,
  ROUNDING_MS,
  type Sent,
} from './records.ts'

/** A listener may hear this late that a full queue has room again, because of a stall. */
const FULL_MS = 15_000
/** What a partition has delayed reaches its client within this time after it ends. */
const ARRIVAL_MS = 100

export class Ledger {
  readonly queues = new Map<string, QueueRecord>()
  /** How often each fault and each fate of a message has happened. */
  readonly cases = new Map<string, number>()
  /** The current term, or 0, and when that last changed. */
  term = { n: 0, since: 0 }
  /** When a server last had no memory for a delayed job. */
  noMemoryAt = -1
  /** It may replace the body that a program has chosen. */
  reshape = (body: Buffer): Buffer => body
  #messages = 0
  /** By a listener's port: until when its clients may hear nothing of the active listener. */
  readonly #cutOffUntil = new Map<number, number>()

  count(what: string): void {
    this.cases.set(what, (this.cases.get(what) ?? 0) + 1)
  }

  noteCutOff(port: number, ms: number): void {
    this.#cutOffUntil.set(port, Math.max(this.#cutOffUntil.get(port) ?? 0, performance.now() + ms + ARRIVAL_MS))
  }

  addQueue(plan: QueuePlan): QueueRecord {
    const queue = new QueueRecord(plan)
    this.queues.set(plan.name, queue)
    return queue
  }

  /** @param fill a byte from 128 on makes the body binary */
  newMessage({ bytes = 0, fill = 0x61, ...rest }: Partial<Sent> & { bytes?: number; fill?: number } = {}): Sent {
    const id = `m${++this.#messages}`
    const body = this.reshape(Buffer.alloc(Math.max(bytes, id.length + 1), fill))
    body.write(`${id}:`)
    return { id, body, ...rest }
  }

  /** Call this before a message is sent. */
  expect(message: Sent, queue: QueueRecord, parent: Copy | null = null): Copy {
    const copy = parent?.letterFor(queue) ?? new Copy(message, queue, null, performance.now())
    queue.copies.set(message.id, copy)
    this.noteLength(queue)
    return copy
  }

  /** Dead letters may be in a queue, or on their way there, before the ledger knows. */
  noteLength(queue: QueueRecord): void {
    if (queue.plan.maxLength === undefined) return
    const before = new Set([queue])
    for (const one of before) for (const source of this.#sourcesOf(one)) before.add(source)
    const most = [...before].reduce((sum, { copies, erased }) => sum + copies.size + erased, 0)
    if (most >= queue.plan.maxLength) queue.fullAt = performance.now() + FULL_MS
  }

  /** For a confirm, a commit or an `OK`. */
  confirmed(copy: Copy): void {
    this.count('message confirmed')
    copy.isOwed = true
    if (copy.message.delay?.isWaiting) return
    if (!copy.queue.plan.inMemory && copy.n === 0 && copy.hasRoute) fail('lost', `${copy} is confirmed and not stored`)
  }

  /** For a nack, or a commit that is refused. */
  refused(copies: readonly Copy[], { term }: Receiver): void {
    this.count('message refused')
    const hasCause = (copy: Copy): boolean =>
      !copy.hasRoute ||
      (copy.queue.rejectsOverflow && copy.mayHaveMetFullQueue) ||
      (copy.message.delay !== undefined && this.noMemoryAt >= copy.since)
    if (term === this.term.n && !copies.some(hasCause)) fail('wrong', `${copies[0]} is refused without a cause`)
  }

  /** @returns null if the message has left the queue while the delivery was on its way */
  delivered(queue: QueueRecord, { content, fields, properties }: Message, receiver: Receiver): Copy | null {
    const id = idIn(content.toString('latin1', 0, 30))
    queue.deliveries++
    if (receiver.term !== this.term.n && queue.plan.inMemory !== true) return queue.copies.get(id) ?? null
    const copy = queue.plan.inMemory ? this.explain(queue, id) : queue.copies.get(id)
    const mayBeOutdated = this.#mayHaveTimedOut(receiver, queue)
    if (mayBeOutdated && copy === undefined) return null
    if (copy === undefined) {
      const mayBeLate =
        queue.erased > 0 || queue.deletedAt >= 0 || queue.asked.has('no ack') || queue.asked.has('native work')
      return mayBeLate ? null : fail('doubled', `${id} is delivered from ${queue.plan.name}, which does not have it`)
    }
    if (!content.equals(copy.message.body) || properties.headers?.trace !== copy.message.trace)
      fail('wrong', `${copy} has changed`)
    if (copy.deliveries++ > 0 && !fields.redelivered && !mayBeOutdated)
      fail('silent', `${copy} comes again without redelivered`)
    const { holder } = copy
    if (holder?.isOpen && holder.term === this.term.n && !this.#mayHaveTimedOut(holder, queue)) {
      if (mayBeOutdated) return copy
      // The take of a native worker ends a lease that has run out, whoever has it.
      if (!queue.asked.has('native work')) fail('doubled', `${copy} is with two consumers`)
    }
    copy.holder = receiver
    copy.heldSince = performance.now()
    if (queue.plan.inMemory) copy.attempts++
    return copy
  }

  /** Call this before the client sends its verdict. */
  settled(copy: Copy, verdict: 'ack' | 'reject' | 'requeue', receiver: Receiver): void {
    if (copy.holder === receiver) copy.holder = null
    if (verdict === 'requeue') return
    copy.verdicts.add(verdict)
    if (!copy.isInMemory) return
    if (verdict === 'reject') this.forward(copy)
    else copy.queue.ackedInMemory.set(copy.message.id, { copy, receiver })
    this.close(copy)
  }

  /** The copy of a message that has appeared in a queue. */
  explain(queue: QueueRecord, id: string): Copy {
    const copy = this.#find(queue, id, []) ?? fail('doubled', `${id} appears in ${queue.plan.name} without a cause`)
    // A delay goes by the servers' clocks.
    if (copy.parent === null && !this.cases.has('clock is wrong')) copy.delayMs = copy.message.delay?.ms ?? 0
    if (performance.now() + ROUNDING_MS < copy.since + copy.delayMs)
      fail('wrong', `${copy} comes before its delay ends`)
    return copy
  }

  /** Expects the dead letters of a copy, once. */
  forward(copy: Copy): void {
    if (copy.isForwarded) return
    copy.isForwarded = true
    copy.hasDied ||= copy.queue.plan.inMemory === true && !copy.queue.rejectsOverflow
    for (const name of copy.queue.plan.deadTo ?? []) this.expect(copy.message, this.queues.get(name)!, copy)
  }

  close(copy: Copy): void {
    this.noteLength(copy.queue)
    copy.queue.jobs.delete(copy.n)
    if (copy.queue.copies.get(copy.message.id) === copy) copy.queue.copies.delete(copy.message.id)
  }

  deleted(queue: QueueRecord): void {
    Object.assign(queue, { channel: null, declaredAt: NEVER, deletedAt: performance.now() })
    queue.consumers.clear()
    for (const copy of queue.jobs.values()) this.close(copy)
  }

  /**
   * The time limit for acks closes a channel, and gives its messages to others. A client behind a standby that is cut
   * off hears of that, and gets the channel's last deliveries, only when the partition ends.
   */
  #mayHaveTimedOut({ port }: Receiver, { plan }: QueueRecord): boolean {
    return plan.consumerTimeout !== undefined && performance.now() < (this.#cutOffUntil.get(port) ?? 0)
  }

  /** A queue in memory writes no lines, so nothing tells of a last delivery that was lost with its connection. */
  #mayBeSpentUnseen({ attempts, queue: { plan, asked } }: Copy): boolean {
    const mayBeLost = plan.inMemory === true && asked.has('delivery') && this.cases.has('client loses its connection')
    return mayBeLost && attempts >= (plan.deliveryLimit ?? NEVER)
  }

  #sourcesOf({ plan: { name } }: QueueRecord): QueueRecord[] {
    return [...this.queues.values()].filter(({ plan }) => plan.deadTo?.includes(name))
  }

  #find(queue: QueueRecord, id: string, visited: readonly QueueRecord[]): Copy | undefined {
    if (queue.copies.has(id) || visited.includes(queue)) return queue.copies.get(id)
    for (const source of this.#sourcesOf(queue)) {
      const copy = this.#find(source, id, [...visited, queue]) ?? source.withLostAck(id)
      if (copy === undefined || !(mayBeDead(copy, performance.now()) || this.#mayBeSpentUnseen(copy))) continue
      this.forward(copy)
      if (copy.n === 0) this.close(copy)
    }
    return queue.copies.get(id)
  }
}
