/** A queue from before level 17 keeps what either choice of policy keeps, until the operator accepts the current one (D32). */
import '../../../sim/virtual/seam.ts'
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { setTimeout as sleep } from 'node:timers/promises'
import { acceptPolicies, listOpenChoices } from '../../../sim/amqp/inspection.ts'
import { askManagement } from '../../../sim/amqp/management.ts'
import { range, type Scene, SETTLE_MS, virtualTest } from '../../support/virtual.ts'

const deadTo = (queue: string) => ({ 'dead-letter-exchange': '', 'dead-letter-routing-key': queue })

/** Classic queues whose names begin with `q` skip the first policy, and get the second. */
const withOldQueues = (earlier: object, current: object, misfit: object = { 'delivery-limit': 5 }) => ({
  riseAt: Number.MAX_SAFE_INTEGER,
  hasManagement: true,
  definitions: {
    policies: [
      { name: 'earlier', pattern: '^q', priority: 1, definition: { ...earlier, ...misfit } },
      { name: 'current', pattern: '^q', priority: 0, definition: current },
    ],
  },
})

/** The queues that are made from now on are new. */
function raiseLevel({ cluster, restart }: Scene): ReturnType<Scene['restart']> {
  cluster.riseAt = cluster.log.position
  return restart()
}

const openQueues = async ({ cluster }: Scene) => (await listOpenChoices(cluster.active!)).map(({ queue }) => queue)

async function accept({ cluster }: Scene, queue = 'q'): Promise<void> {
  assert.equal(await acceptPolicies(cluster.active!, { vhost: '/', queue }), 200)
  await sleep(SETTLE_MS)
}

const LIMITED = withOldQueues(deadTo('dead'), { 'max-length': 2 })

virtualTest('an old queue keeps its messages and dead letters, and a new one does not', LIMITED, async (scene) => {
  await scene.declare({ q: {}, dead: {} })
  const risen = await raiseLevel(scene)
  await risen.declare({ 'q new': {} })
  for (const queue of ['q', 'q new']) await risen.send(queue, ...range(5))
  assert.deepEqual([await risen.depth('q'), await risen.depth('q new')], [5, 2])
  const client = await scene.restart()
  for (const queue of ['q', 'q new']) client.channel.reject(await client.get(queue), false)
  await sleep(SETTLE_MS)
  assert.deepEqual([await client.depth('q'), await client.drain('dead')], [4, ['0']])
  assert.deepEqual(await openQueues(scene), ['q'])
  await client.channel.deleteQueue('q')
  await client.declare({ q: {} })
  assert.deepEqual(await openQueues(scene), [])
})

virtualTest('the acceptance applies at once, is stored, and outlasts a changed file', LIMITED, async (scene) => {
  await scene.declare({ q: {}, dead: {} })
  await scene.send('q', ...range(5))
  const unacked = await scene.get('q')
  assert.equal(await acceptPolicies(scene.cluster.active!, { vhost: '/', queue: 'q' }, 'wrong token'), 403)
  assert.equal(await acceptPolicies(scene.cluster.active!, { vhost: '/', queue: 'missing' }), 400)
  assert.equal(await scene.depth('q'), 4)
  await accept(scene)
  assert.equal((await scene.jobsIn('q'))!.waiting, 2)
  scene.channel.reject(unacked, false)
  await sleep(SETTLE_MS)
  assert.deepEqual([await scene.depth('q'), await scene.depth('dead')], [2, 0])

  const fixture = readFileSync(
    new URL('../../../../test/vectors/listener-routes-accepted.jsonl', import.meta.url),
    'utf8',
  )
  const routes = (await scene.client.call('routes', {})).routes as { value: unknown }[]
  assert.equal(`${JSON.stringify(routes.at(-1)!.value)}\n`, fixture)
  scene.cluster.definitions = withOldQueues(deadTo('dead'), { 'max-length': 1 }).definitions
  const client = await scene.restart()
  assert.deepEqual([await client.drain('q'), await openQueues(scene)], [['4'], []])
})

virtualTest('a term without the file decides nothing', LIMITED, async (scene) => {
  await scene.declare({ q: {} })
  await scene.send('q', ...range(5))
  await raiseLevel(scene)
  scene.cluster.definitions = {}
  await scene.restart()
  assert.deepEqual(await openQueues(scene), [])
  scene.cluster.definitions = LIMITED.definitions
  assert.equal(await (await scene.restart()).depth('q'), 5)
})

virtualTest(
  'no limit applies that only the earlier choice has',
  withOldQueues({ 'max-length': 1 }, {}),
  async (scene) => {
    await scene.declare({ q: {} })
    await scene.send('q', ...range(5))
    await raiseLevel(scene)
    assert.equal(await (await scene.restart()).depth('q'), 5)
  },
)

const TIMED = withOldQueues({}, { 'message-ttl': 1000, expires: 5000 })

virtualTest('a TTL and an expiry begin only with the acceptance', TIMED, async (scene) => {
  await scene.declare({ q: {} })
  await scene.send('q', 'a')
  await sleep(60_000)
  assert.equal((await scene.jobsIn('q'))!.waiting, 1)
  await accept(scene)
  assert.equal((await scene.jobsIn('q'))!.waiting, 0)
  await sleep(30_000)
  assert.equal(await scene.jobsIn('q'), null)
})

const COUNTED = withOldQueues({}, { 'delivery-limit': 1 }, { 'ha-mode': 'all' })

virtualTest('a delivery limit begins only with the acceptance', COUNTED, async (scene) => {
  await scene.declare({ q: { arguments: { 'x-queue-type': 'quorum' } } })
  await scene.send('q', 'a')
  for (const _ of range(5)) scene.channel.nack(await scene.get('q'))
  assert.equal(await scene.depth('q'), 1)
  await accept(scene)
  assert.equal(await scene.depth('q'), 0)
})

const TWO_ROUTES = withOldQueues(deadTo('first'), deadTo('second'))

virtualTest('a dead letter takes the current route if the earlier one has no queue', TWO_ROUTES, async (scene) => {
  await scene.declare({ q: {}, first: {}, second: {} })
  await scene.send('q', 'a', 'b')
  scene.channel.reject(await scene.get('q'), false)
  await sleep(SETTLE_MS)
  assert.deepEqual(await scene.drain('first'), ['a'])
  await scene.channel.deleteQueue('first')
  scene.channel.reject(await scene.get('q'), false)
  await sleep(SETTLE_MS)
  assert.deepEqual(await scene.drain('second'), ['b'])
})

const HOLDING = withOldQueues({ ...deadTo('later'), 'dead-letter-strategy': 'at-least-once' }, {}, { 'ha-mode': 'all' })

virtualTest('a letter that waits during the acceptance still arrives', HOLDING, async (scene) => {
  await scene.declare({ q: { arguments: { 'x-queue-type': 'quorum' } } })
  await scene.send('q', 'a')
  scene.channel.reject(await scene.get('q'), false)
  await sleep(SETTLE_MS)
  await accept(scene)
  await scene.declare({ later: {} })
  await sleep(3000)
  assert.deepEqual([await scene.drain('later'), await scene.depth('q')], [['a'], 0])
})

virtualTest('a cluster that has never risen has no old queue', { ...LIMITED, riseAt: undefined }, async (scene) => {
  await scene.declare({ q: {} })
  const client = await scene.restart()
  await client.send('q', ...range(5))
  assert.deepEqual([await openQueues(scene), await client.depth('q')], [[], 2])
})

virtualTest('the management API shows what is in force', LIMITED, async (scene) => {
  const path = '/api/queues/%2f/q?columns=policy,effective_policy_definition,compasso_open_choice.policy'
  const show = async () => JSON.parse((await askManagement(scene.cluster.active!, path)).text)
  await scene.declare({ q: {} })
  assert.deepEqual(await show(), {
    policy: null,
    effective_policy_definition: deadTo('dead'),
    compasso_open_choice: { policy: 'current' },
  })
  await accept(scene)
  const { policy, effective_policy_definition: definition } = await show()
  assert.deepEqual([policy, definition], ['current', { 'max-length': 2 }])
})
