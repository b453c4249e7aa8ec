/** Quick clients with a backlog, for which the listener and the library take jobs ahead. */
import { setTimeout as sleep } from 'node:timers/promises'
import type { GetMessage } from 'amqplib'
import type { Client } from '../../../src/client/client.ts'
import type { Channel, Delivery } from '../channel.ts'
import { type Copy, fail, idIn, inOrder, type QueueRecord } from '../ledger/records.ts'
import type { Program, Stage } from '../stage.ts'

const BURST = 40
const PAUSE_MS = 1500

/** D12: the only client of a queue knows exactly what the queue has, and so would notice a stock. */
class SoleClient {
  readonly #stage: Stage
  readonly #channel: Channel
  readonly #queue: QueueRecord
  readonly #held: Delivery[] = []
  #ready: Copy[] = []

  constructor(stage: Stage, channel: Channel, queue: QueueRecord) {
    this.#stage = stage
    this.#channel = channel
    this.#queue = queue
  }

  async drain(): Promise<void> {
    const [{ random }, { amqp }, { name }] = [this.#stage, this.#channel, this.#queue.plan]
    await this.#publish(BURST)
    while (this.#ready.length > 0 && this.#stage.isBusy) {
      await this.#get()
      if (random.chance(0.05)) await this.#publish(2)
      if (random.chance(0.03)) await sleep(random.between(10, 60))
      if (random.chance(0.03)) this.#checkCount((await amqp.checkQueue(name)).messageCount)
      if (random.chance(0.01)) {
        this.#queue.asked.add('purge')
        this.#checkCount((await amqp.purgeQueue(name)).messageCount)
        this.#ready = []
      }
      while (this.#held.length > random.pick([0, 0, 3])) this.#settle(this.#held.shift()!)
    }
    for (const delivery of this.#held.splice(0)) this.#channel.settle(delivery, 'ack')
  }

  /** Q43. After a purge without an answer, nobody knows what the queue has. @returns whether it was answered */
  async meetNativePurge(operator: Client): Promise<boolean> {
    await this.#publish(BURST)
    for (let left = this.#stage.random.between(1, 15); left > 0; left--) await this.#get()
    for (const delivery of this.#held.splice(0)) this.#channel.settle(delivery, 'ack')
    this.#queue.asked.add('purge')
    if (!(await operator.call('queue.purge', { queue: this.#queue.plan.name }).catch(() => null))) return false
    this.#ready = []
    const late = await this.#channel.get(this.#queue)
    this.#check(late === null, `${late?.copy} is delivered after a native purge`)
    return true
  }

  async #publish(count: number): Promise<void> {
    for (let left = count; left > 0; left--) {
      const message = this.#stage.ledger.newMessage({ priority: count < BURST ? 1 : undefined })
      this.#ready.push(...this.#channel.publish([this.#queue], message))
    }
    await this.#channel.amqp.waitForConfirms()
  }

  async #get(): Promise<void> {
    const delivery = await this.#channel.get(this.#queue)
    // The servers may be loading the backlog.
    if (delivery === null) return sleep(50)
    const [{ copy, message }, next] = [delivery, this.#ready.sort(inOrder).shift()!]
    this.#check(copy === next, `${copy} overtakes ${next}`)
    this.#check(message.fields.redelivered === next.deliveries > 1, `${copy} has a false redelivered`)
    this.#checkCount((message as GetMessage).fields.messageCount)
    this.#held.push(delivery)
  }

  #settle(delivery: Delivery): void {
    const comesBack = delivery.copy !== null && this.#stage.random.chance(0.05)
    if (comesBack) this.#ready.push(delivery.copy!)
    this.#channel.settle(delivery, comesBack ? 'requeue' : 'ack')
  }

  #checkCount(count: number): void {
    this.#check(count === this.#ready.length, `${this.#queue.plan.name} counts ${count} of ${this.#ready.length}`)
  }

  #check(isRight: boolean, what: string): void {
    if (!isRight && this.#channel.term === this.#stage.ledger.term.n) fail('wrong', what)
  }
}

/** Each connection has a new queue, because the requests of an earlier one may still be under way. */
export const soleGetter: Program = async (stage) => {
  let queues = 0
  const operator = stage.cluster.connect()
  void stage.client({}, async (channel) => {
    if (!stage.isBusy) return
    const queue = stage.ledger.addQueue({ name: `sole${++queues}`, maxPriority: stage.maybe(0.2, 1) })
    await channel.declare(queue)
    const client = new SoleClient(stage, channel, queue)
    for (; stage.isBusy; await sleep(stage.random.between(1, PAUSE_MS))) {
      if (stage.random.chance(0.75)) await client.drain()
      else if (!(await client.meetNativePurge(operator))) return
    }
  })
}

/** Consumers with a small prefetch, which now and then requeue, reject, hang or leave. */
export const quickConsumers: Program = async (stage) => {
  const { random, ledger } = stage
  const plan = { name: 'quick', singleActive: random.chance(0.3), deadTo: ['quickRejects'] }
  const [queue] = await stage.declare(plan, { name: 'quickRejects' })
  const ownTtls = random.pick([0, 0, 0.2])
  stage.repeat({ pauseMs: PAUSE_MS }, (channel) => {
    for (let left = BURST; left > 0; left--)
      channel.publish([queue], ledger.newMessage({ ttl: stage.maybe(ownTtls, 60) }))
  })
  for (let left = random.between(1, 2); left > 0; left--)
    stage.repeat({ pauseMs: 300 }, async (channel) => {
      let wanted = random.between(5, 2 * BURST)
      await channel.amqp.prefetch(random.pick([1, 1, 3]))
      const cancel = await channel.consume(queue, { isHung: true }, (delivery) => {
        if (wanted-- > 0) channel.settle(delivery, stage.maybe(0.1, 'requeue' as const, 'reject' as const) ?? 'ack')
      })
      await sleep(random.between(1, PAUSE_MS))
      await cancel()
    })
}

/** Workers with `ahead`, whose handlers are quick, but now and then slow. They are stopped at any moment. */
export const quickWorkers: Program = async (stage) => {
  const { random, ledger, cluster } = stage
  const queue = ledger.addQueue({ name: 'chores' })
  await cluster.connect().queue('chores').set({ attempts: 0, leaseMs: 1000, backoffMs: 0 })
  queue.declaredAt = 0
  queue.asked.add('native work')
  stage.favoured.push('native program is killed', 'native program is paused')
  stage.native('quick worker', async (client) => {
    for (;;) {
      const concurrency = random.pick([1, 1, 3])
      let running = 0
      const worker = client.work<string>('chores', { name: 'w', concurrency, ahead: true }, async ({ payload }) => {
        if (++running > concurrency) fail('wrong', `${running} handlers run with a concurrency of ${concurrency}`)
        await sleep(stage.maybe(0.03, 15, 200) ?? 1)
        running--
        queue.copies.get(idIn(payload))?.verdicts.add('ack')
      })
      await sleep(random.between(1, PAUSE_MS))
      if (!stage.isBusy) return
      await worker.stop()
    }
  })
  stage.native('quick producer', async (client) => {
    for (; stage.isBusy; await sleep(random.between(1, PAUSE_MS))) {
      const copies = Array.from({ length: BURST }, () => ledger.expect(ledger.newMessage(), queue))
      await client.call('enqueue', {
        channel: 'chores',
        jobs: copies.map(({ message }) => ({ payload: `${message.body}` })),
      })
      for (const copy of copies) ledger.confirmed(copy)
    }
  })
}
