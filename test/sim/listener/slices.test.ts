/** The listener works in slices, and clients notice only the time (D40). In virtual time, only steps end a slice. */
import '../../../sim/virtual/seam.ts'
import assert from 'node:assert/strict'
import { setTimeout as sleep } from 'node:timers/promises'
import { nextSlice, noteWork, SLICE, sortInSlices } from '../../../src/amqp/listener/slices.ts'
import { IN_MEMORY, range, type Scene, SETTLE_MS, textsOf, virtualTest } from '../../support/virtual.ts'

/** From now on, it counts the calls of a method. @returns the most that one turn of the event loop has made */
function countCalls<Name extends string>(holders: Record<Name, (...given: never[]) => unknown>[], name: Name) {
  const byTime = new Map<number, number>()
  for (const holder of holders) {
    const call = holder[name].bind(holder)
    holder[name] = (...given) => {
      byTime.set(performance.now(), (byTime.get(performance.now()) ?? 0) + 1)
      return call(...given)
    }
  }
  return () => Math.max(...byTime.values())
}

const shorten = ({ cluster }: Scene, steps: number): void => cluster.override(SLICE, { steps })

virtualTest('those who wait go on in their order, as many in a turn as fit', {}, async () => {
  const turns = new Map<number, number[]>()
  const work = async (id: number): Promise<void> => {
    const turn = nextSlice()
    if (turn !== null) await turn
    noteWork(SLICE.steps / 2)
    turns.set(performance.now(), [...(turns.get(performance.now()) ?? []), id])
  }
  await Promise.all([0, 1, 2, 3, 4, 5, 6].map(work))
  assert.deepEqual([...turns.values()], [[0, 1], [2, 3], [4, 5], [6]])
})

virtualTest('a long list is sorted over several turns, and equal items keep their order', {}, async (scene) => {
  shorten(scene, 1000)
  const items = range(5003).map((id) => ({ id, key: (Number(id) * 7919) % 101 }))
  const order = { compare: (a: { key: number }, b: { key: number }) => a.key - b.key }
  const expected = items.toSorted(order.compare)
  const most = countCalls([order], 'compare')
  assert.deepEqual(await sortInSlices(items, order.compare), expected)
  assert.ok(most() < 15_000, `${most()}`)
})

virtualTest('a flood of acks is read over several turns', {}, async (scene) => {
  await scene.declare({ q: IN_MEMORY })
  const messages = await scene.collect('q', false)
  await scene.send('q', ...range(2000))
  await sleep(SETTLE_MS)
  shorten(scene, 100)
  const queue = scene.vhost().queues.get('q')!
  const most = countCalls([queue], 'ack')
  for (const message of messages) scene.channel.ack(message)
  await scene.depth('q')
  assert.deepEqual([queue.store.unfinished, most() <= 50], [0, true])
})

virtualTest('the queues of a fan-out deliver over several turns', {}, async (scene) => {
  const received: unknown[][] = []
  for (const name of range(200)) {
    await scene.declare({ [name]: IN_MEMORY })
    await scene.channel.bindQueue(name, 'amq.fanout', '')
    received.push(await scene.collect(name))
  }
  shorten(scene, 100)
  const most = countCalls(
    [...scene.vhost().queues.values()].map(({ consumers }) => consumers),
    'dispatch',
  )
  scene.channel.publish('amq.fanout', '', Buffer.from('to all'))
  await sleep(SETTLE_MS)
  assert.deepEqual([received.flat().length, most() <= 20], [200, true])
})

virtualTest('a close requeues over several turns, before the next consumer begins', {}, async (scene) => {
  await scene.declare({ q: { arguments: { 'x-single-active-consumer': true } } })
  const [first, second] = [await scene.open(), await scene.open()]
  await first.channel.prefetch(3500)
  await first.collect('q', false)
  const messages = await second.collect('q')
  await scene.send('q', ...range(3600))
  await sleep(5 * SETTLE_MS)
  shorten(scene, 100)
  const most = countCalls([scene.vhost().queues.get('q')!], 'requeue')
  await first.channel.close()
  await sleep(5 * SETTLE_MS)
  assert.deepEqual([most(), textsOf(messages)], [1000, [...range(3500).map((n) => `${n}*`), ...range(100, 3500)]])
})

virtualTest('a large delivery is written in parts, and nothing overtakes it', {}, async (scene) => {
  await scene.declare({ q: IN_MEMORY })
  const messages = await scene.collect('q')
  const body = Buffer.from(range(800_000).join())
  const byTime = new Map<number, number>()
  scene.cluster.network.onSend = ({ owner }, { length }) => {
    if (owner === scene.cluster.active!.process)
      byTime.set(performance.now(), (byTime.get(performance.now()) ?? 0) + length)
  }
  scene.channel.sendToQueue('q', body)
  await scene.send('q', 'behind')
  await sleep(SETTLE_MS)
  assert.ok(messages[0]!.content.equals(body))
  assert.deepEqual([textsOf(messages.slice(1)), Math.max(...byTime.values()) < 1.2 * 2 ** 20], [['behind'], true])
})

virtualTest('a stop waits for the rest of a long multiple ack', {}, async (scene) => {
  await scene.declare({ q: {} })
  await scene.collect('q', false)
  await scene.send('q', ...range(3500))
  await sleep(5 * SETTLE_MS)
  shorten(scene, 100)
  const queue = scene.vhost().queues.get('q')!
  const ack = queue.ack.bind(queue)
  queue.ack = (entry, then) => {
    queue.ack = ack
    scene.cluster.active!.stop()
    ack(entry, then)
  }
  // With a ready message, the acks are not held.
  await scene.channel.prefetch(1, true)
  await scene.send('q', 'ready')
  scene.channel.ackAll()
  await sleep(5 * SETTLE_MS)
  assert.deepEqual(await (await scene.restart()).drain('q'), ['ready'])
})
