/** A forwarder with its real router, dispatcher and sender loses no message, doubles none, and keeps their order. */

import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { Forwarder } from '../../../../src/amqp/listener/queues/dead-letters/index.ts'
import { UNROUTED } from '../../../../src/amqp/listener/queues/dead-letters/types.ts'
import { waitingNameOf } from '../../../../src/amqp/listener/queues/dead-letters/waiting-role.ts'
import type { Entry, Stored } from '../../../../src/amqp/listener/queues/store.ts'
import { CallError } from '../../../../src/client/error.ts'
import {
  AT_LEAST_ONCE,
  AT_MOST_ONCE,
  jobWith,
  limitDeferred,
  messageWith,
  Scene,
  settle,
  type TestQueue,
} from './scene.ts'

const RETRY_MS = 100
const REFUSAL = new CallError('full', 'the queue is full', false)

/** A promise that the test ends. */
function createGate() {
  let resolve = (): void => {}
  let reject = (_: Error): void => {}
  const promise = new Promise<void>((onResolve, onReject) => {
    resolve = onResolve
    reject = onReject
  })
  return { promise, resolve, reject }
}

const take = (store: TestQueue['store'], max: number): Promise<Entry[]> =>
  new Promise((resolve) => store.take(max, {}, (_, entries) => resolve(entries)))

const takeBodies = async ({ store }: TestQueue): Promise<string[]> =>
  (await take(store, Number.POSITIVE_INFINITY)).map(({ message }) => `${message.body}`)

function createForwarder(
  t: TestContext,
  createSource = (scene: Scene): TestQueue => scene.replicated('source', AT_LEAST_ONCE),
) {
  t.mock.timers.enable({ apis: ['setTimeout'] })
  const scene = new Scene()
  const source = createSource(scene)
  const forwarder = new Forwarder(source, scene.host)
  t.after(() => forwarder.close())
  const reject = (...bodies: string[]) => Promise.all(bodies.map((body) => forwarder.add(jobWith(body), 'rejected')))
  const retry = async (): Promise<void> => {
    await settle()
    t.mock.timers.tick(RETRY_MS)
    await settle()
  }
  return { scene, source, forwarder, reject, retry }
}

test('each target gets each message once and in order, and no bytes stay counted', async (t) => {
  const { scene, forwarder, reject } = createForwarder(t)
  const inMemory = scene.inMemory('memory')
  scene.bind(scene.replicated('a'), inMemory)
  await reject('first', 'second')
  assert.deepEqual(scene.storedIn('a'), ['first', 'second'])
  assert.deepEqual(await takeBodies(inMemory), ['first', 'second'])
  assert.equal(scene.closedJobs.length, 2)
  assert.equal(scene.host.unacked.used, 0)
  assert.equal(inMemory.incoming, 0)
  assert.equal(forwarder.settled, null)
})

test('a target in memory gets nothing before the job is closed, and nothing of a job that is lost', async (t) => {
  const { scene, forwarder, reject } = createForwarder(t)
  const target = scene.inMemory('memory')
  scene.bind(target)
  const answer = createGate()
  scene.onRequest = () => answer.promise
  const rejected = reject('erased')
  await settle()
  assert.equal(target.incoming, 1)
  assert.notEqual(forwarder.settled, null)
  answer.reject(new CallError('lease_lost', 'the job is erased', false))
  await rejected
  assert.equal(target.store.length + target.incoming, 0)
  assert.equal(forwarder.deferredCount, 0)
})

test('a message that the cluster refuses is tried again, and no later one overtakes it', async (t) => {
  const { scene, forwarder, reject, retry } = createForwarder(t)
  scene.bind(scene.replicated('a'))
  scene.onRequest = () => Promise.reject(REFUSAL)
  await reject('first')
  scene.onRequest = () => {}
  await reject('second')
  assert.equal(forwarder.deferredCount, 2)
  await retry()
  assert.deepEqual(scene.storedIn('a'), ['first', 'second'])
  assert.equal(forwarder.deferredCount, 0)
})

test('a message waits for a full target with one warning, and follows a new route', async (t) => {
  const { scene, reject, retry } = createForwarder(t)
  const oldTarget = Object.assign(scene.replicated('old'), { full: true })
  const newTarget = Object.assign(scene.replicated('new'), { full: true })
  scene.bind(oldTarget)
  await reject('first')
  await retry()
  scene.bind(newTarget)
  await retry()
  assert.deepEqual(scene.warnings, ['dead letters wait in their queue: a queue for them is full'])
  newTarget.full = false
  await reject('second')
  await retry()
  assert.deepEqual(scene.storedIn('new'), ['first', 'second'])
  assert.deepEqual(scene.storedIn('old'), [])
})

test('at most once, a message for a full target or without a route is dropped with a warning', async (t) => {
  const { scene, reject } = createForwarder(t, (scene) => scene.replicated('source', AT_MOST_ONCE))
  await reject('unrouted')
  scene.bind(Object.assign(scene.replicated('a'), { full: true }))
  await reject('too many')
  assert.equal(scene.closedJobs.length, 2)
  assert.deepEqual(scene.storedIn('a'), [])
  assert.deepEqual(scene.warnings, [
    "dropped a dead letter: exchange 'dlx' has no queue for the key 'key'",
    'dropped a dead letter: its queue is full or deleted',
  ])
})

test('after a new binding, the messages without a route go before a new one', async (t) => {
  const { scene, reject } = createForwarder(t)
  await reject('first', 'second')
  scene.bind(scene.replicated('a'))
  await reject('third')
  assert.deepEqual(scene.storedIn('a'), ['first', 'second', 'third'])
})

test('no message overtakes one whose waiting queue is being created', async (t) => {
  const { scene, reject } = createForwarder(t)
  const late = Object.assign(scene.replicated('late'), { full: true })
  scene.bind(scene.replicated('a'), late)
  const creation = createGate()
  scene.waitingQueues = creation.promise
  const rejected = [reject('first')]
  scene.waitingQueues = 'available'
  rejected.push(reject('second'))
  await settle()
  assert.deepEqual(scene.requests, [])
  creation.resolve()
  await Promise.all(rejected)
  assert.deepEqual(scene.storedIn('a'), ['first', 'second'])
  assert.deepEqual(scene.storedIn(waitingNameOf('source', 'late')), ['first', 'second'])
})

test('a message that is purged while it is in line for a new route is not forwarded', async (t) => {
  const { scene, forwarder, reject, retry } = createForwarder(t)
  await reject('purged')
  const target = Object.assign(scene.replicated('a'), { full: true })
  const creation = createGate()
  scene.waitingQueues = creation.promise
  scene.bind(target)
  await retry()
  assert.equal(await forwarder.purge(), 1)
  target.full = false
  creation.resolve()
  await reject('later')
  assert.deepEqual(scene.storedIn('a'), ['later'])
  assert.equal(scene.purgedJobs.length, 1)
  assert.equal(scene.host.unacked.used, 0)
})

test('a closed forwarder leaves its deferred, refused and new jobs to the next listener', async (t) => {
  const { scene, forwarder, reject, retry } = createForwarder(t)
  scene.bind(Object.assign(scene.replicated('full'), { full: true }))
  await reject('deferred')
  scene.bind(scene.replicated('a'))
  scene.onRequest = () => Promise.reject(REFUSAL)
  const underWay = reject('refused')
  forwarder.close()
  await Promise.all([underWay, reject('new')])
  scene.onRequest = () => {}
  await retry()
  assert.deepEqual([...scene.closedJobs, ...scene.purgedJobs], [])
  assert.equal(forwarder.deferredCount, 0)
  assert.equal(scene.host.unacked.used, 0)
})

test('a message from memory goes again only to the target that has refused it', async (t) => {
  const { scene, source, forwarder, retry } = createForwarder(t, (scene) => scene.inMemory('source', AT_MOST_ONCE))
  const accepting = scene.inMemory('accepting')
  const refusing = scene.inMemory('refusing')
  t.mock.method(refusing.store, 'put', (_: unknown, then: Stored) => then('refused'), { times: 1 })
  scene.bind(accepting, refusing)
  source.store.put(messageWith('body'), assert.ifError)
  await forwarder.add((await take(source.store, 1))[0]!, 'expired')
  assert.equal(source.store.unfinished, 1)
  await retry()
  assert.deepEqual(await takeBodies(accepting), ['body'])
  assert.deepEqual(await takeBodies(refusing), ['body'])
  assert.equal(source.store.unfinished, 0)
})

test('a refused publish is forwarded or dropped, and never deferred', async (t) => {
  const { scene, forwarder } = createForwarder(t)
  const target = scene.inMemory('memory')
  await forwarder.addRefused(messageWith('unrouted'))
  scene.bind(target)
  await forwarder.addRefused(messageWith('routed'))
  assert.deepEqual(await takeBodies(target), ['routed'])
  assert.equal(forwarder.deferredCount, 0)
})

test('deferred messages stop publishers before deliveries, until a waiting queue takes them', async (t) => {
  const limit = 2
  limitDeferred(t, limit)
  const { scene, forwarder, reject, retry } = createForwarder(t)
  const brakes = () => (['isFull', 'stopsPublishers', 'stopsTakes'] as const).filter((brake) => forwarder[brake])
  const bodies = Array.from({ length: 4 * limit }, (_, index) => `message ${index}`)
  await reject(...bodies.slice(0, limit))
  assert.deepEqual(brakes(), ['isFull', 'stopsPublishers'])
  await reject(...bodies.slice(limit))
  assert.deepEqual(brakes(), ['isFull', 'stopsPublishers', 'stopsTakes'])
  scene.waitingQueues = 'available'
  scene.withBacklog.add(waitingNameOf('source', UNROUTED))
  await retry()
  assert.deepEqual(scene.storedIn(waitingNameOf('source', UNROUTED)), bodies)
  assert.deepEqual(brakes(), [])
})

test("messages without a route leave a target's waiting queue after blocking it for ten seconds", async (t) => {
  limitDeferred(t, 1)
  let now = 0
  t.mock.method(performance, 'now', () => now)
  const { scene, forwarder, retry } = createForwarder(t, (scene) => scene.waitingQueue('source', 'a'))
  scene.replicated('source', AT_LEAST_ONCE)
  scene.waitingQueues = 'available'
  await forwarder.add(jobWith('unrouted'), 'due')
  for (now of [0, 9999]) await retry()
  assert.equal(forwarder.stopsTakes, true)
  now = 10_000
  await retry()
  assert.deepEqual(scene.storedIn(waitingNameOf('source', UNROUTED)), ['unrouted'])
  assert.equal(forwarder.stopsTakes, false)
})
