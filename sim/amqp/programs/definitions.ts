/** Users, virtual hosts and policies, from the variables and from a definitions file (D14 to D16). */
import { setTimeout as sleep } from 'node:timers/promises'
import type { Channel } from 'amqplib'
import type { Data } from '../../../src/protocol/envelope.ts'
import { amqplib } from '../../virtual/seam.ts'
import { declarationOf, policyOf } from '../declarations.ts'
import { acceptPolicies } from '../inspection.ts'
import { amqpNameOf, fail, type QueuePlan, vhostOf } from '../ledger/records.ts'
import type { Program, Stage } from '../stage.ts'
import { drawTree, workOnTree } from './topology.ts'

const VHOSTS = ['north', 'south']
const ALL = { configure: '.*', write: '.*', read: '.*' }

function entriesOf(plans: readonly QueuePlan[]): Record<string, Data[]> {
  const [queues, bindings, policies] = [[] as Data[], [] as Data[], [] as Data[]]
  for (const plan of plans) {
    const [vhost, name] = [vhostOf(plan), amqpNameOf(plan)]
    const policy = { vhost, name, pattern: `^${name}$`, priority: 1, definition: policyOf(plan) }
    policies.push({ ...policy, name: `${name} outranked`, priority: 0, definition: { 'message-ttl': 0 } }, policy)
    if (!plan.isDefined) continue
    queues.push({ vhost, name, arguments: declarationOf(plan).arguments })
    const binding = { vhost, source: 'amq.direct', destination: name, destination_type: 'queue' }
    for (const source of plans)
      if (source.deadTo?.includes(plan.name)) bindings.push({ ...binding, routing_key: amqpNameOf(source) })
  }
  return { queues, bindings, policies }
}

/** Restarts the listeners with further definitions. The first one may die while it applies them. */
async function define({ cluster, random }: Stage, entries: Record<string, Data[]>): Promise<void> {
  for (const [section, list] of Object.entries(entries))
    cluster.definitions[section] = [...(cluster.definitions[section] ?? []), ...list]
  for (
    let starts = random.between(1, 3);
    starts > 0;
    starts--, await sleep(random.between(1, 12 * cluster.log.commitMs + 30))
  ) {
    for (const { process } of cluster.listeners) process.kill()
    cluster.startListener(0)
  }
  while (cluster.active === undefined) await sleep(50)
  for (const index of cluster.listeners.keys()) if (index > 0) cluster.startListener(index)
}

/** None of these attempts may succeed, on any listener and in any term. */
async function exceedRights(stage: Stage): Promise<void> {
  const { cluster, random } = stage
  const attempts: [login: string, use?: (channel: Channel) => Promise<unknown>][] = [
    ['guest:guest'],
    ['north:wrong'],
    ['south:secret'],
    ['writer:secret', (channel) => channel.purgeQueue('q0')],
    ['writer:secret', (channel) => channel.deleteQueue('q1')],
  ]
  for (; stage.isBusy; await sleep(random.between(500, 2000))) {
    const [login, use] = random.pick(attempts)
    const url = `amqp://${login}@listener:${random.pick(cluster.listeners).port}/north`
    const connection = (await amqplib.connect(url).catch(() => null))?.on('error', () => {})
    await connection
      ?.createChannel()
      .then((channel) => use?.(channel.on('error', () => {})))
      .then(
        () => fail('wrong', `${login} exceeds its rights`),
        () => {},
      )
    connection?.close().catch(() => {})
  }
}

/** Each virtual host has a tree of queues, with the same names as the other's, and as that of `topology`. */
export const virtualHosts: Program = async (stage) => {
  const { cluster, random } = stage
  const trees = VHOSTS.map((vhost) => drawTree(stage, `${vhost}/`))
  const plans = trees.flatMap((tree) => tree.plans)
  for (const plan of plans)
    Object.assign(plan, { hasPolicy: random.chance(0.6), isDefined: !plan.inMemory && random.chance(0.6) })
  for (const plan of plans) stage.ledger.addQueue(plan)
  cluster.amqpDefaults = { user: 'admin', password: 'secret' }
  await define(stage, {
    vhosts: VHOSTS.map((name) => ({ name })),
    users: [...VHOSTS, 'writer'].map((name) => ({ name, password: 'secret' })),
    permissions: [
      ...VHOSTS.map((vhost) => ({ user: vhost, vhost, ...ALL })),
      { user: 'writer', vhost: 'north', configure: '', write: '.*', read: '^other' },
    ],
    ...entriesOf(plans),
  })
  for (const tree of trees) await workOnTree(stage, tree)
  void exceedRights(stage)
}

/** D32: the ledger allows the limit only once an operator has begun to accept it, and demands it from then on. */
async function acceptLater(
  { cluster, random, ledger }: Stage,
  plan: QueuePlan,
  limit: Partial<QueuePlan>,
): Promise<void> {
  await sleep(random.between(2000, 10_000))
  Object.assign(plan, limit)
  const accept = (): Promise<unknown> =>
    Promise.race([acceptPolicies(random.pick(cluster.listeners), { vhost: '/', queue: plan.name }), sleep(1000)])
  while ((await accept()) !== 200) await sleep(100)
  ledger.count('policy accepted')
}

/** A queue with a backlog gets a policy, whose dead letters need a queue and a binding from the same file. */
export const newPolicy: Program = async (stage) => {
  const { ledger, random } = stage
  const [backlog] = await stage.declare({ name: 'unlimited' })
  await stage.client({}, (channel) => {
    for (let left = 20; left > 0; left--) channel.publish([backlog])
    return channel.amqp.waitForConfirms()
  })
  const surplus = Object.assign(ledger.addQueue({ name: 'surplus', isDefined: true }), { declaredAt: 0 })
  const limit = random.pick([{ maxLength: 3 }, { ttl: 50 }])
  Object.assign(backlog.plan, { hasPolicy: true, deadTo: ['surplus'] })
  const entries = entriesOf([{ ...backlog.plan, ...limit }, surplus.plan])
  if (stage.isUpgrading && random.chance(0.7)) {
    const definition = { ...policyOf(backlog.plan), 'delivery-limit': 5 }
    entries.policies!.push({ vhost: '/', name: 'skipped', pattern: '^unlimited$', priority: 2, definition })
    stage.cluster.riseAt = stage.cluster.log.position
    void acceptLater(stage, backlog.plan, limit)
  } else Object.assign(backlog.plan, limit)
  await define(stage, entries)
  stage.repeat({ pauseMs: 500 }, (channel) => channel.publish([backlog]))
}
