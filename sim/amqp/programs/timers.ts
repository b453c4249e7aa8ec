/** Delayed exchanges (D17), and the time limit for acks (D18). */
import { once } from 'node:events'
import { fail, NEVER } from '../ledger/records.ts'
import type { Program } from '../stage.ts'

/** One delayed message goes to several queues: a plain one, one with a TTL, a short one, and one in memory. */
export const delayedExchange: Program = async (stage) => {
  const { random, ledger } = stage
  const [, ...targets] = await stage.declare(
    { name: 'missed' },
    { name: 'reminders', takesDelayed: true },
    { name: 'offers', takesDelayed: true, ttl: 300, deadTo: ['missed'] },
    { name: 'slots', takesDelayed: true, maxLength: 2, overflow: 'reject-publish' },
    { name: 'screen', takesDelayed: true, inMemory: true },
  )
  const [reminders, , slots, screen] = targets
  await stage.own([screen], (channel) => channel.work(screen, 0))
  const staysFull = random.chance(0.4)
  // The drain does not wait for unconfirmed messages, which may still need room in `slots`.
  stage.serve({ stays: true }, async (channel) => {
    await channel.amqp.prefetch(1)
    await channel.work(reminders, 0)
    if (staysFull && !stage.draining.signal.aborted) await once(stage.draining.signal, 'abort')
    await channel.work(slots, random.pick([5, 100]))
  })
  stage.repeat({ pauseMs: 1000 }, (channel) => {
    const queues = targets.filter((queue) => queue === reminders || random.chance(0.4))
    for (let burst = random.pick([1, 1, 10]); burst > 0; burst--) {
      const delay = { ms: random.pick([1, 199, 200, 1500, 4000]) }
      channel.publish(
        queues,
        ledger.newMessage({ delay, ttl: queues.includes(screen) ? undefined : stage.maybe(0.2, 100) }),
      )
    }
  })
}

/** Consumers forget some messages. The time limit must give those to others, or to the dead letters. */
export const forgottenAcks: Program = async (stage) => {
  const { random, ledger } = stage
  const consumerTimeout = random.pick([300, 2500])
  const [queue] = await stage.declare(
    { name: 'renders', consumerTimeout, deliveryLimit: stage.maybe(0.5, 1), deadTo: ['unrendered'] },
    { name: 'unrendered' },
  )
  for (let left = 2; left > 0; left--)
    stage.serve({ mayGet: /timed out/ }, async (channel) => {
      let firstTakenAt = NEVER
      channel.amqp.on('error', ({ message }: Error) => {
        if (!message.includes('timed out')) return
        ledger.count('ack timed out')
        if (performance.now() < firstTakenAt + consumerTimeout) fail('wrong', 'a channel times out early')
      })
      await channel.amqp.prefetch(random.pick([0, 3]))
      await channel.consume(queue, { isHung: true }, (delivery) => {
        firstTakenAt = Math.min(firstTakenAt, delivery.copy?.takenAt ?? 0)
        if (!stage.isBusy || random.chance(0.8)) channel.settle(delivery, 'ack')
      })
    })
  stage.repeat({ pauseMs: 400 }, (channel) => channel.publish([queue]))
}
