/** Programs with the TypeScript library, by themselves and on the queues of AMQP clients. */

import { setTimeout as sleep } from 'node:timers/promises'
import { CallError, type Client, type Job } from '../../../src/client/client.ts'
import { fail, idIn, type QueueRecord } from '../ledger/records.ts'
import type { Program, Stage } from '../stage.ts'

/** For `catch`. */
const ignoring =
  (...codes: string[]) =>
  (error: unknown): void => {
    if (!(error instanceof CallError && codes.includes(error.code))) throw error
  }

async function add({ ledger }: Stage, client: Client, queue: QueueRecord, channel = queue.plan.name): Promise<void> {
  const copy = ledger.expect(ledger.newMessage(), queue)
  await client
    .queue(channel)
    .add(copy.message.body.toString())
    .then(() => ledger.confirmed(copy), ignoring('not_found', 'full'))
}

/** A worker whose handler is slow, and fails now and then. It ends when the queues are drained, unless it `stays`. */
function work(stage: Stage, queue: QueueRecord, stays: boolean, handle?: (job: Job<string>) => unknown): void {
  const { random } = stage
  queue.asked.add('native work')
  stage.native(`worker of ${queue.plan.name}`, async (client) => {
    const worker = client.work<string>(
      queue.plan.name,
      { name: 'w', concurrency: random.pick([1, 4]), onError() {} },
      async (job) => {
        await sleep(random.pick([1, 1, 100, stage.isBusy ? 1500 : 1]))
        const result = await handle?.(job)
        if (stage.isBusy && random.chance(0.2)) throw new Error('by chance')
        queue.copies.get(idIn(job.payload))?.verdicts.add('ack')
        return result
      },
    )
    worker.done.catch(ignoring('not_found'))
    if (stays) return
    while (!stage.draining.signal.aborted) await sleep(500)
    await worker.stop()
  })
}

/** Native producers and workers use a queue that an AMQP client has declared. */
export const sharedQueue: Program = async (stage) => {
  const { random } = stage
  const [ttl, maxLength, expires] = [stage.maybe(0.4, 500, 600_000), stage.maybe(0.3, 2), stage.maybe(0.6, 2000)]
  const [queue] = await stage.declare({ name: 'shared', ttl, maxLength, expires })
  await stage.cluster.connect().call('queue.set', { queue: 'shared', lease_ms: 3000 })
  if (random.chance(0.8)) work(stage, queue, false)
  if (random.chance(0.3)) stage.serve({ mayGet: /NOT_FOUND/ }, (channel) => channel.work(queue, 100))
  stage.repeat({ pauseMs: 1000 }, (channel) => channel.publish([queue]))
  stage.native('producer', async (client) => {
    for (; stage.isBusy; await sleep(random.between(1, 1000))) await add(stage, client, queue)
  })
}

/** A consumer waits in silence, and only a native producer sends, seldom. So no method of AMQP wakes the queue (D19). */
export const quietQueue: Program = async (stage) => {
  const [queue] = await stage.declare({ name: 'quiet' })
  stage.serve({}, (channel) => channel.work(queue, 100))
  stage.native('seldom producer', async (client) => {
    for (; stage.isBusy; await sleep(stage.random.between(500, 4000))) await add(stage, client, queue)
  })
}

/** A native program deletes an AMQP client's queue, and makes its own with that name. */
export const replacedQueue: Program = async (stage) => {
  const { random } = stage
  const [queue] = await stage.declare({ name: 'replaced', expires: stage.maybe(0.6, 1500), ttl: stage.maybe(0.5, 300) })
  const channel = random.pick(['replaced', 'elsewhere'])
  stage.repeat({ pauseMs: 700 }, (amqp) => amqp.publish([queue]))
  if (random.chance(0.4)) stage.serve({ mayGet: /NOT_FOUND/ }, (amqp) => amqp.work(queue, 100))
  stage.native('operator', async (client) => {
    await sleep(random.between(1, 1500))
    await client.call('queue.delete', { queue: 'replaced' }).catch(ignoring('not_found'))
    await client.call('queue.set', { queue: 'replaced', channel, from: 'last', attempts: 0 })
    await add(stage, client, queue, channel)
  })
}

/** Two native queues read one channel, and AMQP clients send to both. */
export const sharedChannel: Program = async (stage) => {
  const client = stage.cluster.connect()
  const queues = ['billing', 'shipping'].map((name) => stage.ledger.addQueue({ name }))
  for (const { plan } of queues) await client.call('queue.set', { queue: plan.name, channel: 'sales', attempts: 0 })
  await stage.client({}, (channel) => Promise.all(queues.map((queue) => channel.declare(queue))))
  stage.repeat({ pauseMs: 1500 }, (channel) => channel.publish(queues))
}

/** A chat uses the channels that deleted queues have left. */
export const reusedNames: Program = async (stage) => {
  const { random } = stage
  const queues = await stage.declare(...[0, 1, 2, 3].map((index) => ({ name: `room${index}` })))
  await stage.client({}, async (channel) => {
    for (const { asked, plan } of queues) {
      asked.add('delete')
      await channel.amqp.deleteQueue(plan.name)
    }
  })
  stage.native('chat', async (client) => {
    for (; stage.isBusy; await sleep(random.between(1, 4000))) {
      const channel = random.pick(queues).plan.name
      await client.call('channel', { channel }).catch(ignoring('already_exists'))
      await client.call('publish', { user: 'ana', channel, message: 'hello' }).catch(ignoring('unknown_channel'))
    }
  })
}

/** Each order makes one step, and gets that step's result. The step sends one follow-up, however often it is tried. */
export const workflow: Program = async (stage) => {
  const { ledger, random } = stage
  const queues = ['orders', 'charges', 'receipts'].map((name) => ledger.addQueue({ name }))
  const [[orders, charges, receipts], own] = [queues, stage.cluster.connect()]
  for (const handle of [own.workflow('orders'), own.queue('charges'), own.queue('receipts')])
    await handle.set({ attempts: 0, leaseMs: 1000, backoffMs: 0 })
  work(stage, charges!, true, (job) => {
    job.send('receipts', job.payload)
    return `paid ${job.payload}`
  })
  work(stage, receipts!, true)
  orders!.asked.add('native work')
  stage.native('worker of orders', async (client) => {
    client.workflow<string>('orders').work({ name: 'w', concurrency: 4, onError() {} }, async ({ step, payload }) => {
      const result = await step('charge', client.queue<string, string>('charges'), payload)
      if (result !== `paid ${payload}`) fail('wrong', `${payload} got the result ${result}`)
      ledger.count('step done')
      if (stage.isBusy && random.chance(0.2)) throw new Error('by chance')
      orders!.copies.get(idIn(payload))?.verdicts.add('ack')
    })
  })
  for (const queue of queues) queue.declaredAt = 0
  stage.native('shop', async (client) => {
    for (; stage.isBusy; await sleep(random.between(1, 1500))) {
      const message = ledger.newMessage()
      const copies = queues.map((queue) => ledger.expect(message, queue))
      await client.queue('orders').add(message.body.toString())
      ledger.confirmed(copies[0]!)
      for (const copy of copies) copy.isOwed = true
    }
  })
}
