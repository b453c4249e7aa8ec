/** Quorum queues under the rules of RabbitMQ 4. */
import { setTimeout as sleep } from 'node:timers/promises'
import type { Channel, Delivery } from '../channel.ts'
import { type Modelled, QuorumModel } from '../ledger/quorum-model.ts'
import { fail, NEVER, type QueueRecord } from '../ledger/records.ts'
import type { Program, Stage } from '../stage.ts'

const PRIORITIES = [[undefined], [0], [undefined, 0, 2], [undefined, undefined, 0, 4, 5, 9, 40, 50]]
/** Priorities order only the jobs that the servers have loaded. */
const ENOUGH_LOADED = 1000

/** The only client of a queue knows which message comes next, and with which counts. */
async function followModel(stage: Stage, channel: Channel, queue: QueueRecord): Promise<void> {
  const { random, ledger } = stage
  const model = new QuorumModel(queue.plan)
  const held: [Delivery, Modelled][] = []
  const priorities = random.pick(PRIORITIES)
  const requeues = random.pick([0.05, 0.5])
  const check = (isRight: boolean, what: string): unknown =>
    isRight || channel.term !== ledger.term.n || fail('wrong', what)
  const publish = async (count: number, from: (number | undefined)[]): Promise<void> => {
    for (let left = count; left > 0; left--)
      model.add(channel.publish([queue], ledger.newMessage({ priority: random.pick(from) }))[0]!)
    await channel.amqp.waitForConfirms()
  }
  while (stage.isBusy) {
    if (model.length === 0) await sleep(random.between(1, 1000)).then(() => publish(30, priorities))
    const delivery = await channel.get(queue)
    const next = model.take()!
    check(delivery?.copy === next.copy, `${delivery?.copy} comes instead of ${next.copy}`)
    if (delivery === null) return
    const { 'x-delivery-count': failures = 0, 'x-acquired-count': returns = failures } =
      delivery.message.properties.headers!
    check(failures === next.failures && returns === next.returns, `${next.copy} has false counts`)
    held.push([delivery, next])
    if (random.chance(0.05)) await publish(3, random.pick(PRIORITIES))
    while (held.length > random.pick([0, 3, 3])) {
      const [settled, modelled] = held.splice(random.between(0, held.length - 1), 1)[0]!
      const verdict = random.chance(requeues) ? random.pick(['nack', 'requeue'] as const) : 'ack'
      if (verdict === 'nack') channel.nack(settled)
      else channel.settle(settled, verdict)
      if (verdict !== 'ack') model.requeue(modelled, verdict === 'nack')
    }
  }
}

export const rabbit4: Program = async (stage) => {
  const { cluster, random, ledger } = stage
  const version = random.pick(['4.2', '4.3'] as const)
  cluster.amqpDefaults = { ...cluster.amqpDefaults, version }
  for (const { process } of cluster.listeners) process.kill()
  for (const index of cluster.listeners.keys()) cluster.startListener(index)
  const deliveryLimit = stage.maybe(0.7, 1, 2)
  const [shared] = await stage.declare(
    { name: 'quorum', version, deliveryLimit, deadTo: ['quorumDead'] },
    { name: 'quorumDead', version, deliveryLimit: NEVER },
  )
  const priorities = random.pick(PRIORITIES)
  stage.repeat({ pauseMs: 1500 }, (channel) => {
    for (let left = 15; left > 0; left--)
      channel.publish([shared], ledger.newMessage({ priority: random.pick(priorities) }))
  })
  stage.serve({}, async (channel) => {
    await channel.amqp.prefetch(random.pick([1, 10]))
    await channel.work(shared, random.pick([1, 30]), () => (random.chance(0.3) ? 'requeue' : 'ack'))
  })
  if (cluster.servers[0]!.state.queues.sizes.ready < ENOUGH_LOADED) return
  let queues = 0
  // Each connection has a new queue, because the requests of an earlier one may still be under way.
  void stage.client({}, async (channel) => {
    if (!stage.isBusy) return
    const queue = ledger.addQueue({ name: `modelled${++queues}`, version, deliveryLimit: stage.maybe(0.7, 1, NEVER) })
    await channel.declare(queue)
    await followModel(stage, channel, queue)
  })
}
