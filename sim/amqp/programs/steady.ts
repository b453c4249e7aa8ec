/** The usual load: a few messages at a time, for a consumer that waits. */
import { setTimeout as sleep } from 'node:timers/promises'
import { fail } from '../ledger/records.ts'
import type { Program } from '../stage.ts'

/** D2 and D37: the only consumer gets the new messages in the order in which they were stored. */
export const steady: Program = async (stage) => {
  const { random, ledger } = stage
  const [queue] = await stage.declare({ name: 'steady' })
  stage.repeat({ pauseMs: random.pick([40, 300]) }, (channel) => {
    for (let left = random.pick([1, 1, 1, 3, 15]); left > 0; left--) channel.publish([queue])
  })
  stage.serve({}, async (channel) => {
    let last = 0
    await channel.amqp.prefetch(random.pick([1, 5, 100]))
    await channel.consume(queue, {}, async (delivery) => {
      const { copy, message } = delivery
      // An earlier connection's messages may come back at any time.
      const isChecked = channel.term === ledger.term.n && !message.fields.redelivered
      if (isChecked && copy !== null) {
        if (copy.n < last) fail('wrong', `${copy} is delivered after job ${last}`)
        last = copy.n
      }
      if (random.chance(0.2)) await sleep(random.between(1, 50))
      // A count ends the consumer's wait, perhaps in the middle of a line take.
      if (random.chance(0.05)) await channel.amqp.checkQueue(queue.plan.name).catch(() => {})
      if (channel.isOpen) channel.settle(delivery, random.chance(0.03) ? 'requeue' : 'ack')
    })
  })
}
