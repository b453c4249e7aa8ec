/** A random tree of queues with every argument, and clients of every temper. */
import { setTimeout as sleep } from 'node:timers/promises'
import type { Channel, Verdict } from '../channel.ts'
import { amqpNameOf, type QueuePlan, type QueueRecord, vhostOf } from '../ledger/records.ts'
import type { Program, Stage } from '../stage.ts'

const VERDICTS: readonly Verdict[] = ['ack', 'ack', 'ack', 'reject', 'reject', 'requeue']

/** Beside the program `rabbit4`, every new quorum queue follows RabbitMQ 4. */
function withVersion({ cluster }: Stage, plan: QueuePlan): QueuePlan {
  const version = cluster.amqpDefaults.version as QueuePlan['version']
  if (version === undefined || plan.hints?.['x-queue-type'] !== 'quorum') return plan
  return { ...plan, version }
}

function drawPlan(stage: Stage, name: string): QueuePlan {
  const { random } = stage
  const inMemory = random.chance(0.25)
  const maxLength = stage.maybe(0.35, 1, 3, 20)
  return {
    name,
    inMemory,
    maxLength,
    overflow: (maxLength && stage.maybe(0.7, 'drop-head', 'reject-publish', 'reject-publish-dlx')) || undefined,
    ttl: stage.maybe(0.45, 0, 50, 1000, 4000, 600_000),
    deliveryLimit: stage.maybe(0.3, 0, 2),
    maxPriority: stage.maybe(0.3, 1, 5),
    singleActive: random.chance(0.15),
    atLeastOnce: !inMemory && random.chance(0.25),
    deadTo: [],
    hints: {
      'x-queue-mode': stage.maybe(0.2, 'lazy'),
      'x-queue-type': inMemory ? undefined : stage.maybe(0.3, 'quorum'),
    },
  }
}

async function consume(stage: Stage, channel: Channel, queue: QueueRecord): Promise<() => Promise<unknown>> {
  const { random } = stage
  await channel.amqp.prefetch(random.pick([0, 1, 5, 50]))
  if (random.chance(0.1)) return channel.consume(queue, { noAck: true }, () => {})
  if (random.chance(0.15) && !queue.plan.inMemory) return channel.consume(queue, { isHung: true }, () => {})
  return channel.work(queue, random.pick([0, 5, 60]), () => random.pick(VERDICTS))
}

function addClient(stage: Stage, queue: QueueRecord): void {
  const [{ random }, vhost] = [stage, vhostOf(queue.plan)]
  if (random.chance(0.5)) return stage.serve({ vhost }, (channel) => consume(stage, channel, queue))
  const get = async (channel: Channel): Promise<void> => {
    const delivery = await channel.get(queue)
    if (delivery !== null) channel.settle(delivery, random.pick(VERDICTS))
  }
  const visit = async (channel: Channel): Promise<void> => {
    const cancel = await consume(stage, channel, queue)
    await sleep(random.between(1, 500))
    await cancel()
  }
  const purge = (channel: Channel): Promise<unknown> => {
    queue.asked.add('purge')
    return channel.amqp.purgeQueue(amqpNameOf(queue.plan))
  }
  const steps = [get, get, visit, (channel: Channel) => channel.declare(queue), ...(random.chance(0.2) ? [purge] : [])]
  stage.repeat({ pauseMs: 1000, vhost }, (channel) => random.pick(steps)(channel))
}

/** The first plans are the roots, which get the messages. */
type Tree = { plans: QueuePlan[]; roots: number }

export function drawTree(stage: Stage, prefix = ''): Tree {
  const { random } = stage
  const plans = Array.from({ length: random.between(2, 5) }, (_, index) =>
    withVersion(stage, drawPlan(stage, `${prefix}q${index}`)),
  )
  const roots = random.between(1, 2)
  for (const [index, { name }] of plans.entries())
    if (index >= roots) random.pick(plans.slice(0, index)).deadTo!.push(name)
  return { plans, roots }
}

export async function workOnTree(stage: Stage, { plans, roots }: Tree): Promise<void> {
  const { random, ledger } = stage
  const queues = await stage.declare(...plans)
  for (const queue of queues) {
    const clients = random.pick([0, 1, 1, 2])
    if (queue.plan.inMemory) await stage.own([queue], async (channel) => clients > 0 && consume(stage, channel, queue))
    else for (let left = clients; left > 0; left--) addClient(stage, queue)
  }
  const ownTtls = random.pick([0, 0, 0.5, 1])
  for (let left = random.between(1, 2); left > 0; left--)
    stage.repeat({ pauseMs: 2000, vhost: vhostOf(plans[0]!) }, (channel) => {
      const targets = random.chance(0.5) ? queues.slice(0, roots) : [queues[random.between(0, roots - 1)]!]
      for (let burst = random.pick([1, 1, 3, 30]); burst > 0; burst--) {
        const [ttl, priority] = [stage.maybe(ownTtls, 0, 200, 3000, 600_000), stage.maybe(0.2, 1, 9)]
        channel.publish(targets, ledger.newMessage({ ttl, priority }))
      }
    })
}

export const topology: Program = (stage) => workOnTree(stage, drawTree(stage))
