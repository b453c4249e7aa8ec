/** What frameworks build from queues. */
import { setTimeout as sleep } from 'node:timers/promises'
import { callTx } from '../channel.ts'
import { askServer } from '../cluster/compaction.ts'
import { fail } from '../ledger/records.ts'
import type { Program } from '../stage.ts'

/** Laravel and Symfony declare a queue for each delay, which expires soon after its messages. */
export const delays: Program = async (stage) => {
  const { random } = stage
  const ttl = random.pick([300, 1000])
  const [delay, due] = await stage.declare({ name: 'delay', ttl, expires: 2 * ttl, deadTo: ['due'] }, { name: 'due' })
  stage.favoured.push('broker is paused', 'listener is paused', 'write of a listener is late')
  stage.serve({}, (channel) => channel.work(due, 0))
  stage.repeat({ pauseMs: 4 * ttl }, async (channel) => {
    await channel.declare(delay)
    for (let left = random.pick([1, 1, 10, 60]); left > 0; left--) channel.publish([delay])
  })
}

/** A rejected message waits in a second queue, and comes back. An operator erases some while a consumer has them. */
export const retries: Program = async (stage) => {
  const { random, cluster } = stage
  const [tasks, pause] = await stage.declare(
    { name: 'tasks', deadTo: ['pause'] },
    { name: 'pause', inMemory: random.chance(0.5), ttl: 400, deadTo: ['tasks'] },
  )
  if (pause.plan.inMemory) await stage.own([pause])
  stage.repeat({ pauseMs: 1000 }, (channel) => channel.publish([tasks]))
  stage.serve({}, (channel) =>
    channel.consume(tasks, {}, async (delivery) => {
      const message = delivery.copy?.n
      if (message && random.chance(0.1))
        void askServer(random.pick(cluster.servers), '(erase)', { kind: 'message', message })
      await sleep(random.between(1, 100))
      channel.settle(
        delivery,
        (delivery.message.properties.headers?.['x-death']?.[0]?.count ?? 0) < 2 ? 'reject' : 'ack',
      )
    }),
  )
}

/** A message ends each consumer that gets it. When the consumers give up, its queue expires. */
export const poison: Program = async (stage) => {
  const { random } = stage
  const [fatal] = await stage.declare(
    { name: 'fatal', deliveryLimit: random.pick([0, 1]), expires: stage.maybe(0.5, 3000), deadTo: ['parked'] },
    { name: 'parked' },
  )
  stage.favoured.push('listener is killed')
  void stage.client({ mayGet: /NOT_FOUND/ }, async (channel) => {
    for (let left = stage.isBusy ? 5 : 0; left > 0; left--) channel.publish([fatal])
    for (let isHolding = true; isHolding && stage.isBusy; isHolding = random.chance(0.8)) {
      const delivery = await channel.get(fatal)
      if (delivery !== null && random.chance(0.3)) channel.settle(delivery, 'requeue')
    }
    await Promise.race([sleep(3000), channel.closed])
    // The connection has ended with a listener, and this client does not come back.
    if (!channel.isOpen && random.chance(0.7)) await new Promise(() => {})
  })
}

/** Spring publishes a failed message with its stack trace, without confirms, and then acks the original. */
export const republishing: Program = async (stage) => {
  const { random, ledger } = stage
  const [input, errors] = await stage.declare({ name: 'input' }, { name: 'errors' })
  stage.favoured.push('listener is killed before a write')
  stage.repeat({ pauseMs: 800 }, (channel) => channel.publish([input]))
  stage.serve({ confirms: false }, (channel) =>
    channel.work(input, 5, ({ copy }) => {
      const trace = 'x'.repeat(random.pick([100, 100, 6000, 13_000, 20_000, 60_000]))
      const published = channel.publish([errors], ledger.newMessage({ trace }))
      copy?.successors.push(...published)
      return 'ack'
    }),
  )
}

/** A transaction acks an input, and publishes to a queue that is often full. */
export const transactions: Program = async (stage) => {
  const { ledger } = stage
  const [from, to] = await stage.declare({ name: 'from' }, { name: 'to', maxLength: 2, overflow: 'reject-publish' })
  stage.repeat({ pauseMs: 600 }, (channel) => channel.publish([from]))
  stage.serve({}, (channel) => channel.amqp.prefetch(1).then(() => channel.work(to, 900)))
  stage.repeat({ pauseMs: 400, confirms: false, mayGet: /partial tx completion/ }, async (channel) => {
    await callTx(channel.amqp, 'select')
    const delivery = await channel.get(from)
    if (delivery === null) return
    const [output] = channel.publish([to])
    delivery.copy?.successors.push(output!)
    channel.settle(delivery, 'ack')
    await callTx(channel.amqp, 'commit')
    ledger.confirmed(output!)
  })
}

/** Celery holds its delayed tasks unacked, while other clients poll a queue that is mostly empty. */
export const polling: Program = async (stage) => {
  const [held, polled] = await stage.declare({ name: 'held' }, { name: 'polled', ttl: 600_000 })
  stage.favoured.push('write of a listener is late')
  stage.wrongClocks = 0.8
  stage.serve({}, (channel) => {
    channel.publish([held])
    return channel.consume(held, { isHung: true }, () => {})
  })
  stage.repeat({ pauseMs: 800 }, async (channel) => {
    for (let delivery = await channel.get(polled); delivery !== null; delivery = await channel.get(polled))
      channel.settle(delivery, 'ack')
    channel.publish([polled])
  })
}

/** The only client of two queues waits for no confirm, and must see what it has done before. */
export const readBack: Program = async (stage) => {
  const { random, ledger } = stage
  const [own, rejects] = await stage.declare({ name: 'own', deadTo: ['rejects'] }, { name: 'rejects', inMemory: true })
  let connections = 0
  stage.favoured.push('write of a listener is late')
  await stage.own([rejects], async (channel) => {
    // The last get of an earlier connection may take a message.
    const isAlone = ++connections === 1
    const check = (holds: boolean, what: string): unknown =>
      holds || !isAlone || !stage.isBusy || channel.term !== ledger.term.n || fail('wrong', what)
    for (let [ready, dead] = [0, 0]; stage.isBusy; await sleep(random.pick([0, 0, 600]))) {
      for (let left = ready > 0 ? 0 : random.pick([1, 3]); left > 0; left--, ready++) channel.publish([own])
      if (random.chance(0.5)) {
        const { messageCount } = await channel.amqp.checkQueue('rejects')
        check(messageCount === dead, `a count has ${messageCount} of ${dead} dead letters`)
      }
      const [delivery, verdict] = [await channel.get(own), random.pick(['ack', 'requeue', 'reject'] as const)]
      check(delivery !== null, `a get has found none of ${ready} messages`)
      if (delivery !== null) channel.settle(delivery, verdict)
      if (verdict !== 'requeue') ready--
      if (verdict === 'reject') dead++
    }
  })
}

/** Queues that go with their last consumer, or are deleted if they are empty, while messages arrive. */
export const deletions: Program = async (stage) => {
  const { random } = stage
  const autoDelete = random.chance(0.5)
  const [brief] = await stage.declare({ name: 'brief', autoDelete, deadTo: ['remains'] }, { name: 'remains' })
  stage.repeat({ pauseMs: 150 }, (channel) => channel.publish([brief]))
  stage.repeat({ pauseMs: 500, mayGet: /not empty|NOT_FOUND/ }, async (channel) => {
    await channel.declare(brief)
    const cancel = await channel.work(brief, 0, () => random.pick(['ack', 'reject'] as const))
    await sleep(random.between(1, 500))
    await cancel()
    if (autoDelete) return
    brief.asked.add('delete if empty')
    await channel.amqp.deleteQueue('brief', { ifEmpty: true })
  })
}
