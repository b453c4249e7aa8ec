/** Delayed exchanges (D17). */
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
  stage.serve({}, async (channel) => {
    await channel.amqp.prefetch(1)
    await channel.work(reminders, 0)
    await channel.work(slots, random.pick([5, 100]))
  })
  stage.repeat({ pauseMs: 1000 }, (channel) => {
    const queues = targets.filter((queue) => queue === reminders || random.chance(0.4))
    for (let burst = random.pick([1, 1, 10]); burst > 0; burst--) {
      const delay = { ms: random.pick([1, 200, 1500, 4000]) }
      channel.publish(
        queues,
        ledger.newMessage({ delay, ttl: queues.includes(screen) ? undefined : stage.maybe(0.2, 100) }),
      )
    }
  })
}
