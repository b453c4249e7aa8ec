/** A listener that calls its server directly, as in a node (D35 to D39). */
import '../../../sim/virtual/seam.ts'
import assert from 'node:assert/strict'
import { setTimeout as sleep } from 'node:timers/promises'
import type { ClusterOptions } from '../../../sim/amqp/cluster/cluster.ts'
import { askServer } from '../../../sim/amqp/cluster/compaction.ts'
import type { Delays } from '../../../sim/amqp/cluster/direct-link.ts'
import type { DirectRequest } from '../../../src/protocol/direct-link.ts'
import { PREFETCH_VALID_MS } from '../../../src/protocol/prefetch.ts'
import { range, type Scene, SETTLE_MS, textsOf, virtualTest } from '../../support/virtual.ts'

const queue = 'q'
/** Longer than the listener avoids its server after a fallback. */
const BACK_MS = 4000

type Linked = Scene & {
  /** The requests of the direct link since the test began. */
  asked(service: string): DirectRequest[]
  /** Holds up the next direct request of a service, or its answer. */
  holdUp(service: string, delays: Delays): void
  /** Starts a consumer, and waits until it is idle. */
  consume(prefetch?: number, name?: string): ReturnType<Scene['collect']>
}

const linkedTest = (title: string, options: ClusterOptions, body: (scene: Linked) => Promise<unknown>) =>
  virtualTest(title, { isLinked: true, ...options }, async (scene) => {
    const [requests, held] = [[] as DirectRequest[], new Map<string, Delays>()]
    await scene.declare({ q: {} })
    scene.cluster.onDirect = (request) => {
      const delays = held.get(request.service) ?? {}
      requests.push(request)
      held.delete(request.service)
      return delays
    }
    await body({
      ...scene,
      asked: (name) => requests.filter(({ service }) => service === name),
      holdUp: (service, delays) => void held.set(service, delays),
      async consume(prefetch = 0, name = queue) {
        await scene.channel.prefetch(prefetch)
        const messages = await scene.collect(name, false)
        await sleep(SETTLE_MS)
        return messages
      },
    })
  })

const numberOf = ({ cluster }: Scene, text: string) => cluster.log.lines.find(({ payload }) => payload === text)!.n
const erase = (scene: Scene, text: string) =>
  askServer(scene.cluster.servers[0]!, '(erase)', { kind: 'message', message: numberOf(scene, text) })

linkedTest('a waiting consumer causes no take, and its message is one event', {}, async (scene) => {
  const { cluster } = scene
  let takesInBroker = 0
  cluster.network.onSend = (_, bytes) => bytes.includes('queue.take') && takesInBroker++
  const messages = await scene.consume()
  await sleep(60_000)
  const before = cluster.log.lines.length
  await scene.sendWith(queue, 'one', { headers: { kind: 'order' }, correlationId: 'c' })
  await sleep(SETTLE_MS)
  assert.deepEqual(textsOf(messages), ['one'])
  assert.deepEqual([messages[0]!.properties.headers, messages[0]!.properties.correlationId], [{ kind: 'order' }, 'c'])
  assert.equal(cluster.log.lines.length, before + 1)
  assert.deepEqual([scene.asked('queue.take').length, takesInBroker], [0, 0])
  scene.channel.ack(messages[0]!)
  await sleep(SETTLE_MS)
  assert.deepEqual(await scene.jobsIn(queue), { waiting: 0, leased: 0, done: 1 })
})

linkedTest('messages that come together are delivered from memory', {}, async (scene) => {
  const messages = await scene.consume()
  await scene.send(queue, ...range(20))
  await sleep(SETTLE_MS / 2)
  assert.deepEqual(textsOf(messages), range(20))
  assert.deepEqual(scene.asked('queue.take'), [])
  assert.ok(scene.asked('enqueue').every(({ data }) => data.max))
  assert.equal(scene.vhost().term.recent.bytes, 0)
})

linkedTest('nothing is confirmed or delivered before it is committed', {}, async (scene) => {
  const messages = await scene.consume()
  let isConfirmed = false
  scene.cluster.log.stall(3000)
  const sent = scene.send(queue, 'one').then(() => (isConfirmed = true))
  await sleep(2900)
  assert.deepEqual([isConfirmed, messages], [false, []])
  await sent
  await sleep(SETTLE_MS)
  assert.deepEqual(textsOf(messages), ['one'])
})

const FALLBACKS: Record<string, Delays> = {
  'comes late': { request: 1500 },
  'is answered late': { answer: 400 },
  'is not answered': { answer: Number.POSITIVE_INFINITY },
}
for (const [what, delays] of Object.entries(FALLBACKS))
  for (const service of ['enqueue', 'queue.take'])
    linkedTest(`messages keep their order if a direct ${service} ${what}`, { servers: 2 }, async (scene) => {
      const messages = await scene.consume()
      scene.holdUp(service, delays)
      for (const text of range(100)) {
        scene.channel.sendToQueue(queue, Buffer.from(text))
        if (Number(text) % 3 !== 1) await sleep(BACK_MS / 40)
      }
      await scene.channel.waitForConfirms()
      await sleep(SETTLE_MS)
      assert.deepEqual(textsOf(messages), range(100))
      assert.deepEqual(
        scene.cluster.log.lines.flatMap(({ payload }) => payload ?? []),
        range(100),
      )
      assert.ok(scene.asked('enqueue').at(-1)!.data.holder, 'the listener has not returned to its server')
    })

linkedTest("an idle consumer gets a native program's jobs when they are ready", {}, async (scene) => {
  const messages = await scene.consume()
  await scene.client.call('enqueue', { channel: queue, payload: 'later', delay_ms: 2300 })
  await scene.client.call('enqueue', { channel: queue, payload: 'now' })
  await sleep(50)
  assert.deepEqual(textsOf(messages), ['now'])
  await sleep(2300)
  assert.deepEqual(textsOf(messages), ['now', 'later'])
  assert.equal(scene.asked('queue.take').length, 2)
})

const ABSENCES: Record<string, (scene: Scene) => unknown> = {
  'leaves the view': ({ cluster }) => cluster.servers[0]!.leave(20_000),
  'stands still': ({ cluster }) => cluster.servers[0]!.process.pause(20_000),
}
for (const [what, begin] of Object.entries(ABSENCES))
  linkedTest(`an idle consumer is served if the listener's own server ${what}`, { servers: 2 }, async (scene) => {
    const messages = await scene.consume()
    begin(scene)
    await scene.client.call('enqueue', { channel: queue, payload: 'native' })
    await sleep(5000)
    assert.deepEqual(textsOf(messages), ['native'])
  })

linkedTest('a native worker on the same queue gets its share', {}, async (scene) => {
  const messages = await scene.consume()
  let worked = 0
  scene.client.work(queue, async () => void worked++)
  await sleep(SETTLE_MS)
  for (const text of range(20)) await scene.send(queue, text).then(() => sleep(50))
  assert.equal(worked + messages.length, 20)
  assert.ok(worked >= 5 && messages.length >= 5, `the worker has got ${worked} of 20`)
})

const REMOVALS: Record<string, [remove: (scene: Scene) => Promise<unknown>, left: string[]]> = {
  erasure: [(scene) => erase(scene, '2'), ['0', '1', '3']],
  drop: [(scene) => scene.client.call('queue.drop', { queue, jobs: [numberOf(scene, '2')] }), ['0', '1', '3']],
  purge: [({ client }) => client.call('queue.purge', { queue }), ['0']],
  pause: [({ client }) => client.call('queue.set', { queue, paused: true }), ['0']],
}
for (const [what, [remove, left]] of Object.entries(REMOVALS))
  linkedTest(`a native ${what} reaches the messages in memory`, {}, async (scene) => {
    const messages = await scene.consume(1)
    const { recent } = scene.vhost().term
    await scene.send(queue, ...range(4))
    const removed = remove(scene)
    await sleep(20)
    assert.ok(recent.bytes > 0)
    for (let acked = 0; acked < messages.length; await sleep(20)) scene.channel.ack(messages[acked++]!)
    await Promise.all([removed, sleep(PREFETCH_VALID_MS)])
    assert.deepEqual(textsOf(messages), left)
    assert.equal(recent.bytes, 0)
  })

linkedTest('a late answer does not deliver a message that was erased meanwhile', {}, async (scene) => {
  const messages = await scene.consume()
  scene.holdUp('enqueue', { answer: 450 })
  const sent = scene.send(queue, 'secret')
  await sleep(50)
  await Promise.all([erase(scene, 'secret'), sent])
  await scene.send(queue, 'next')
  await sleep(SETTLE_MS)
  assert.deepEqual(textsOf(messages), ['next'])
})

linkedTest('the messages in memory share one limit', { limits: { recentBytes: 10_000 } }, async (scene) => {
  await scene.declare({ other: {} })
  const lists = [await scene.consume(1), await scene.consume(1, 'other')]
  await Promise.all([scene.send(queue, ...range(8)), scene.send('other', ...range(8))])
  const { bytes } = scene.vhost().term.recent
  assert.ok(bytes > 5000 && bytes <= 10_000, `${bytes}`)
  for (const index of range(8)) {
    await sleep(20)
    for (const messages of lists) scene.channel.ack(messages[Number(index)]!)
  }
  assert.deepEqual(lists.map(textsOf), [range(8), range(8)])
})

linkedTest('a message stays new if its consumer leaves during its line take', {}, async (scene) => {
  const { channel } = await scene.open()
  await channel.consume(queue, () => assert.fail('the consumer has left'))
  await sleep(SETTLE_MS)
  scene.holdUp('enqueue', { request: 100 })
  const sent = scene.send(queue, 'one')
  await sleep(10)
  await Promise.all([channel.close(), sent])
  assert.deepEqual(await scene.drain(queue), ['one'])
})

linkedTest('a consumer that is cancelled during its line take gets the message before the reply', {}, async (scene) => {
  const { channel } = await scene.open()
  const seen: string[] = []
  const { consumerTag } = await channel.consume(queue, (message) => seen.push(`${message!.content}`), { noAck: true })
  await sleep(SETTLE_MS)
  scene.holdUp('enqueue', { request: 100 })
  const sent = scene.send(queue, 'one')
  await sleep(10)
  await Promise.all([channel.cancel(consumerTag).then(() => seen.push('cancelled')), sent])
  assert.deepEqual([seen, await scene.drain(queue)], [['one', 'cancelled'], []])
})

linkedTest('a stored message is confirmed if its queue is deleted before the late answer', {}, async (scene) => {
  await scene.consume()
  scene.holdUp('enqueue', { answer: 300 })
  const answer = new Promise((resolve) => scene.channel.sendToQueue(queue, Buffer.from('one'), {}, resolve))
  await sleep(50)
  await scene.client.call('queue.delete', { queue })
  assert.equal(await answer, null)
})

linkedTest(
  'while commits are too slow for a delivery from memory, a message needs only one commit',
  {},
  async (scene) => {
    const { log } = scene.cluster
    const [messages, usualMs] = [await scene.consume(), log.commitMs]
    const sendEach = async (texts: string[]): Promise<void> => {
      for (const text of texts) await scene.send(queue, text).then(() => sleep(1000))
    }
    log.commitMs = 450
    await sendEach(range(5))
    assert.deepEqual(textsOf(messages), range(5))
    assert.equal(scene.asked('enqueue').filter(({ data }) => data.max).length, 1, 'only the first line take is in vain')
    log.commitMs = usualMs
    await sleep(BACK_MS)
    await sendEach(['prompt', 'with a take'])
    assert.ok(scene.asked('enqueue').at(-1)!.data.holder)
  },
)

linkedTest('a line take whose message finds the disks full holds up no other message', {}, async (scene) => {
  const [messages, publisher] = [await scene.consume(), await scene.open()]
  await publisher.send(queue, 'first')
  scene.cluster.servers[0]!.setDisk('full')
  await sleep(SETTLE_MS)
  const sent = publisher.send(queue, 'second')
  await sleep(50)
  scene.channel.nack(messages[0]!)
  await sleep(3000)
  assert.deepEqual(textsOf(messages), ['first', 'first*'])
  scene.cluster.servers[0]!.setDisk('room')
  await sent
  await sleep(SETTLE_MS)
  assert.deepEqual(textsOf(messages), ['first', 'first*', 'second'])
})

linkedTest('a challenge is answered without a poll', {}, async ({ client }) => {
  for (const _ of range(5)) {
    await client.call('listener.hold', { name: 'rival' })
    await sleep(50)
    assert.equal((await client.call('listener', {})).challenged, false)
    await sleep(170)
  }
})

linkedTest('a listener that starts anew closes its connections, and loses nothing', {}, async (scene) => {
  const { cluster } = scene
  await scene.consume()
  await scene.send(queue, 'unacked')
  const { n } = scene.vhost().term
  const closed = new Promise((resolve) => scene.connection.once('close', resolve))
  await cluster.active!.process.run(() => cluster.active!.listener!.startAnew())
  assert.match(String(await closed), /the listener has failed/)
  assert.deepEqual(await (await scene.open()).drain(queue), ['unacked*'])
  assert.ok(scene.vhost().term.n > n)
})
