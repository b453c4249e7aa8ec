/** Paths of exchanges that are not durable, which their consumers never declare again (D51, D52). */
import { setTimeout as sleep } from 'node:timers/promises'
import type { Options } from 'amqplib'
import type { Random } from '../../random.ts'
import type { Channel } from '../channel.ts'
import { fail } from '../ledger/records.ts'
import type { Program } from '../stage.ts'

const PREFIX = 'hop-'
const [QUEUE, UNBOUND] = ['invoiced', 'uninvoiced']

type Hop = { name: string; options: Options.AssertExchange }

/** Each exchange leads to the next by a binding, or else as its alternate. The last is bound to the queue. */
function drawPath(random: Random, id: number): Hop[] {
  const length = random.between(1, 4)
  return Array.from({ length }, (_, at) => ({
    name: `${PREFIX}${id}-${at}`,
    options: {
      durable: at > 0 && at < length - 1 && random.chance(0.3),
      autoDelete: random.chance(0.3),
      ...(at < length - 1 && random.chance(0.25) && { alternateExchange: `${PREFIX}${id}-${at + 1}` }),
    },
  }))
}

async function build({ amqp }: Channel, random: Random, path: readonly Hop[]): Promise<void> {
  for (const { name, options } of path) await amqp.assertExchange(name, 'fanout', options)
  const last = path.at(-1)!.name
  const steps: (() => Promise<unknown>)[] = path.flatMap(({ name, options }, at) =>
    name === last || options.alternateExchange ? [] : () => amqp.bindExchange(path[at + 1]!.name, name, ''),
  )
  steps.push(() => amqp.bindQueue(QUEUE, last, ''))
  while (steps.length > 0) await steps.splice(random.between(0, steps.length - 1), 1)[0]!()
  await amqp.bindQueue(UNBOUND, last, '')
  await amqp.unbindQueue(UNBOUND, last, '')
}

export const transientRoutes: Program = async (stage) => {
  const { cluster, random, ledger } = stage
  const [queue] = await stage.declare({ name: QUEUE }, { name: UNBOUND })
  stage.favoured.push('listener is killed')
  const entries: Hop[] = []
  let count = 0
  stage.serve({}, (channel) => channel.work(queue, 0))
  stage.repeat({ pauseMs: 1000 }, async (channel) => {
    const path = drawPath(random, count++)
    await build(channel, random, path)
    entries.push(path[0]!)
  })
  stage.repeat({ pauseMs: 200 }, async (channel) => {
    if (entries.length === 0) return
    const { name, options } = random.pick(entries)
    if (random.chance(0.5)) await channel.amqp.assertExchange(name, 'fanout', options)
    channel.publish([queue], ledger.newMessage(), name)
  })
  stage.epilogues.push(async () => {
    await stage.client({ stays: true }, async ({ amqp }) => {
      for (const { plan } of [queue, ledger.queues.get(UNBOUND)!]) {
        ledger.queues.get(plan.name)!.asked.add('delete')
        await amqp.deleteQueue(plan.name)
      }
    })
    for (const [index, { process }] of cluster.listeners.entries()) {
      process.kill()
      cluster.startListener(index)
    }
    await stage.client({ stays: true }, () => sleep(1000))
    for (const { json } of cluster.servers[0]!.state.routes.values())
      if (json.includes(PREFIX) && json.includes('"durable":false')) fail('unbounded', `the route ${json} stays`)
  })
}
