/** What the queues of a node's listener send in one turn (D37, D53, D54). */
import '../../../sim/virtual/seam.ts'
import assert from 'node:assert/strict'
import { setTimeout as sleep } from 'node:timers/promises'
import { SERVED_LEVEL } from '../../../src/upgrade/levels.ts'
import { range, type Scene, SETTLE_MS, textsOf, virtualTest } from '../../support/virtual.ts'

const LINKED = { isLinked: true }

/** @returns the deliveries of each queue, and a function that gives the kinds of the lines from now on */
async function consume({ declare, collect, cluster }: Scene, ...queues: string[]) {
  await declare(Object.fromEntries(queues.map((queue) => [queue, {}])))
  const delivered = await Promise.all(queues.map((queue) => collect(queue, false)))
  await sleep(SETTLE_MS)
  const before = cluster.log.lines.length
  const kinds = () => cluster.log.lines.slice(before).map(({ op = 'message', max }) => `${op}${max ? '+' : ''}`)
  return { delivered, kinds }
}

virtualTest(
  'the last line of each queue takes its messages, and those that come meanwhile are one list',
  LINKED,
  async (scene) => {
    const { delivered, kinds } = await consume(scene, 'a', 'b')
    for (const queue of ['a', 'b', 'b', 'b']) scene.channel.sendToQueue(queue, Buffer.from(queue))
    await sleep(SETTLE_MS)
    assert.deepEqual(delivered.map(textsOf), [['a'], ['b', 'b', 'b']])
    assert.deepEqual(kinds(), ['message+', 'message+', 'add', 'message', 'message+'])
  },
)

virtualTest('an ack takes the message that waits in memory for its place', LINKED, async (scene) => {
  await scene.channel.prefetch(1)
  const { delivered, kinds } = await consume(scene, 'q')
  await scene.send('q', 1, 2)
  await sleep(50)
  scene.channel.ack(delivered[0]![0]!)
  await sleep(50)
  assert.deepEqual([textsOf(delivered[0]!), kinds().at(-1)], [['1', '2'], 'finish+'])
})

virtualTest('a native job that comes just before a line take is delivered first, as new', LINKED, async (scene) => {
  const { delivered } = await consume(scene, 'q')
  scene.cluster.onDirect = ({ service }) => (service === 'enqueue' ? { request: 100 } : {})
  const sent = scene.send('q', 'published')
  await sleep(10)
  await Promise.all([scene.client.call('enqueue', { channel: 'q', payload: 'native' }), sent])
  await sleep(SETTLE_MS)
  assert.deepEqual(textsOf(delivered[0]!), ['native', 'published'])
})

virtualTest("a queue that refuses its messages holds up no other queue's", LINKED, async (scene) => {
  const { delivered } = await consume(scene, 'limited', 'free')
  await scene.client.call('queue.set', { queue: 'limited', limit: 2 })
  const answers = ['limited', 'limited', 'limited', 'free'].map(
    (queue, index) => new Promise((end) => scene.channel.sendToQueue(queue, Buffer.from(`${index}`), {}, end)),
  )
  assert.deepEqual((await Promise.all(answers)).map(Boolean), [false, false, true, false])
  await sleep(SETTLE_MS)
  assert.deepEqual(delivered.map(textsOf), [['0', '1'], ['3']])
})

virtualTest('a job shows since when the line of another message has leased it', LINKED, async (scene) => {
  await consume(scene, 'q')
  await scene.send('q', 1, 2, 3)
  const [, first, last] = scene.cluster.log.lines.filter(({ log }) => log === 'publications')
  assert.equal(first!.max, undefined)
  assert.equal((await scene.client.call('queue.job', { queue: 'q', n: first!.n })).since, last!.time)
})

virtualTest(
  'at the level of the last release, a take has a line of its own',
  { ...LINKED, level: SERVED_LEVEL },
  async (scene) => {
    const { delivered, kinds } = await consume(scene, 'q')
    await scene.send('q', 0)
    await sleep(SETTLE_MS)
    assert.deepEqual([textsOf(delivered[0]!), kinds()], [['0'], ['message', 'take+']])
  },
)

virtualTest('taken messages wait for a socket that fills up, and are not given back', LINKED, async (scene) => {
  const { network, scheduler, active, log } = scene.cluster
  const bodies = range(12).map((text) => text.padEnd(100_000, '.'))
  await scene.declare({ q: {} })
  await scene.send('q', ...bodies)
  for (const socket of network.between(active!.process, scheduler.kernel)) socket.stall(30)
  const delivered = await scene.collect('q', false)
  await sleep(SETTLE_MS)
  assert.deepEqual([textsOf(delivered), log.lines.filter(({ released }) => released)], [bodies, []])
})
