/** Backlogs, full queues, and messages at the limits. */
import { LISTENER_LIMITS } from '../../../src/amqp/listener/limits.ts'
import { callTx } from '../channel.ts'
import { LARGEST_BYTES } from '../ledger/records.ts'
import type { Program } from '../stage.ts'

/** A consumer acks faster than a take returns, and still falls behind. */
export const backlog: Program = async (stage) => {
  const [queue] = await stage.declare({
    name: 'backlog',
    ...(stage.random.chance(0.5) ? { ttl: 500 } : { maxLength: 20 }),
  })
  stage.cluster.log.commitMs = 60
  stage.serve({}, (channel) => channel.amqp.prefetch(20).then(() => channel.work(queue, 25)))
  stage.repeat({ pauseMs: 4000 }, (channel) => {
    for (let left = 250; left > 0; left--) channel.publish([queue])
  })
}

/** Urgent messages overtake a backlog that expires, or are more than the servers keep in memory. */
export const priorities: Program = async (stage) => {
  const { random, ledger } = stage
  const ttl = stage.maybe(0.5, 2000)
  const [queue] = await stage.declare(
    { name: 'urgent', maxPriority: 5, ttl, deliveryLimit: 0, deadTo: ['late'] },
    { name: 'late' },
  )
  stage.repeat({ pauseMs: 3000 }, (channel) => {
    for (let left = 40; left > 0; left--)
      channel.publish([queue], ledger.newMessage({ priority: ttl && left > 1 ? 0 : random.between(1, 5) }))
  })
}

/** Dead letters that must wait for a slow target. */
export const fullTarget: Program = async (stage) => {
  const [safe, narrow] = await stage.declare(
    { name: 'safe', atLeastOnce: true, ttl: stage.maybe(0.5, 100), deadTo: ['narrow', 'wide'] },
    { name: 'narrow', maxLength: 2, overflow: 'reject-publish' },
    { name: 'wide' },
  )
  stage.repeat({ pauseMs: 500 }, (channel) => channel.publish([safe]))
  if (safe.plan.ttl === undefined) stage.serve({}, (channel) => channel.work(safe, 0, () => 'reject'))
  stage.serve({}, (channel) => channel.amqp.prefetch(1).then(() => channel.work(narrow, 1500)))
}

/** The dead letters of large messages, which do not fit into one request, or into a replicated queue. */
export const largeMessages: Program = async (stage) => {
  const { random, ledger } = stage
  const targets = Array.from({ length: random.pick([1, 4]) }, (_, index) => ({ name: `copy${index}` }))
  const inMemory = random.chance(0.2)
  const [large] = await stage.declare({ name: 'large', inMemory, deadTo: targets.map(({ name }) => name) }, ...targets)
  const sizes = [{ bytes: 140_000 }, { bytes: inMemory ? 300_000 : LARGEST_BYTES - 50 }, { trace: 'x'.repeat(13_000) }]
  stage.favoured.push('listener is killed before a write')
  const size = random.pick(sizes)
  // Then one of the sizes is just below the limit for a body.
  if (!inMemory) stage.cluster.override(LISTENER_LIMITS, { bodyBytes: LARGEST_BYTES })
  if (inMemory) await stage.own([large], (channel) => channel.work(large, 0, () => 'reject'))
  else stage.serve({}, (channel) => channel.work(large, 0, () => 'reject'))
  stage.repeat({ pauseMs: 5000 }, (channel) => {
    channel.publish([large], ledger.newMessage({ ...size, fill: random.pick([0x61, 0x22, 0xff]) }))
  })
}

/** Queues with backlogs share the prefetch of one channel. */
export const sharedPrefetch: Program = async (stage) => {
  const queues = await stage.declare(
    ...[0, 1, 2].map((index) => ({ name: `fair${index}`, inMemory: stage.random.chance(0.7) })),
  )
  await stage.own(queues, async (channel) => {
    for (let left = stage.isBusy ? 70 : 0; left > 0; left--) channel.publish(queues)
    await channel.amqp.prefetch(1, true)
    for (const queue of queues) await channel.work(queue, 200)
  })
}

/** One commit gives many queues in memory more than the listener may hold. */
export const fanOut: Program = async (stage) => {
  const { ledger } = stage
  const queues = await stage.declare(
    ...Array.from({ length: 12 }, (_, index) => ({ name: `fan${index}`, inMemory: true })),
  )
  await stage.own(queues, async (channel) => {
    await channel.amqp.prefetch(4)
    for (const queue of queues) await channel.work(queue, 0)
  })
  void stage.client({ confirms: false }, async (channel) => {
    await callTx(channel.amqp, 'select')
    const copies = Array.from({ length: 60 }, (_, index) =>
      channel.publish(index % 10 === 0 ? queues : queues.slice(-1), ledger.newMessage({ bytes: 80_000 })),
    )
    await callTx(channel.amqp, 'commit')
    for (const copy of copies.flat()) ledger.confirmed(copy)
  })
}

/** A consumer that never acks holds as much as it may, and another one must go on. */
export const hungConsumer: Program = async (stage) => {
  const [hung, lively] = await stage.declare(
    { name: 'hung', deadTo: ['bin'] },
    { name: 'lively', deadTo: ['bin'] },
    { name: 'bin' },
  )
  stage.serve({}, (channel) => channel.consume(hung, { isHung: true }, () => {}))
  stage.serve({}, (channel) => channel.work(lively, 0))
  stage.repeat({ pauseMs: 1000 }, (channel) => {
    channel.publish([hung], stage.ledger.newMessage({ bytes: 150_000 }))
    channel.publish([lively])
  })
}
