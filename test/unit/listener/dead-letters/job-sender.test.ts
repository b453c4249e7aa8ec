/** The requests with which a replicated queue closes a job and stores its copies, through the real turns. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Message } from '../../../../src/amqp/listener/message.ts'
import type { Entry, Fate, SharedStore } from '../../../../src/amqp/listener/queues/store.ts'
import { CallError } from '../../../../src/client/error.ts'
import type { Data } from '../../../../src/protocol/envelope.ts'
import type { Large } from '../../../../src/protocol/large.ts'
import { AT_LEAST_ONCE, jobWith, LARGE_BODY, QUEUE_MADE, Scene, TERM_BEGAN } from './scene.ts'

/** Two copies of this body fit into one request, and three do not. */
const LONG_BODY = 'x'.repeat(170_000)
const REFUSAL = new CallError('full', 'the queue is full', false)
const LARGE = { large: { as: 'text', bytes: LARGE_BODY.length } as Large }

const dedupeOf = ({ n }: Entry): string => `dead letter ${QUEUE_MADE} ${n}`

function createSender(...targetNames: string[]) {
  const scene = new Scene()
  const { sender } = scene.replicated('source', AT_LEAST_ONCE).store
  const targets = targetNames.map((name) => scene.replicated(name).store)
  const forward = (job: Entry, to: SharedStore[] = targets): Promise<Fate> =>
    sender.forward(job, 'rejected', job.message, to)
  /** For each request: whether it closes a job, and the queues of its copies. */
  const outline = (): string[] =>
    scene.requests.map(
      ({ done, send }) => `${done.length > 0 ? 'close' : 'keep'} ${send.map(({ channel }) => channel)}`,
    )
  const dedupes = (): unknown[] => scene.requests.flatMap(({ send }) => send.map(({ dedupe }) => dedupe))
  return { scene, sender, targets, forward, outline, dedupes }
}

test('one request closes the job and stores all copies, which then need no name', async () => {
  const { scene, forward, outline, dedupes } = createSender('a', 'b')
  const job = jobWith('body')
  assert.equal(await forward(job), 'closed')
  assert.deepEqual(outline(), ['close a,b'])
  assert.deepEqual(scene.requests[0]!.done, [{ n: job.n, result: 'rejected' }])
  assert.deepEqual(dedupes(), [undefined, undefined])
})

test('copies in several requests have a name, only the last closes the job, and no later job overtakes', async () => {
  const { forward, targets, outline, dedupes } = createSender('a', 'b', 'c')
  const long = jobWith(LONG_BODY)
  await Promise.all([forward(long), forward(jobWith('later'), targets.slice(-1))])
  assert.deepEqual(outline(), ['keep a,b', 'close c', 'close c'])
  assert.deepEqual(dedupes(), [dedupeOf(long), dedupeOf(long), dedupeOf(long), undefined])
})

test('after a refusal, each target hears whether it has its copy, and a shorter retry keeps the name', async (t) => {
  const { scene, forward, targets, dedupes } = createSender('a', 'b', 'c')
  const hasCopy: boolean[] = []
  for (const target of targets)
    t.mock.method(target, 'expectForwarded', () => (stored: Message | null) => hasCopy.push(stored !== null))
  scene.onRequest = ({ done }) => done.length > 0 && Promise.reject(REFUSAL)
  const long = jobWith(LONG_BODY)
  assert.equal(await forward(long), 'refused')
  assert.deepEqual(hasCopy, [true, true, false])
  assert.deepEqual(scene.closedJobs, [])
  scene.onRequest = () => {}
  assert.equal(await forward(long, targets.slice(0, 1)), 'closed')
  assert.equal(dedupes().at(-1), dedupeOf(long))
})

test('a copy has a name if an earlier listener may have sent it', async () => {
  const { forward, dedupes } = createSender('a')
  const takenBefore = jobWith('body', { n: TERM_BEGAN - 1, attempt: 2 })
  const neverTaken = jobWith('body', { n: TERM_BEGAN - 2 })
  const ofThisTerm = jobWith('body', { attempt: 2 })
  for (const job of [takenBefore, neverTaken, ofThisTerm]) await forward(job)
  assert.deepEqual(dedupes(), [dedupeOf(takenBefore), undefined, undefined])
})

test('a waiting copy remembers its first name, and enters its target under that', async () => {
  const { scene, forward, dedupes } = createSender('a')
  const first = jobWith('body', { n: TERM_BEGAN - 1, attempt: 2 })
  first.message.waiting = { served: [] }
  await forward(first, [scene.waitingQueue('source', 'a').store as SharedStore])
  const stored = jobWith('body')
  stored.message.waiting = (scene.requests[0]!.send[0]!.meta as Data).waiting as Message['waiting']
  await forward(stored)
  assert.deepEqual(dedupes(), [dedupeOf(first), dedupeOf(first)])
})

const FATES: [Error, Fate][] = [
  [REFUSAL, 'refused'],
  [new CallError('lease_lost', 'the job is erased', false), 'lost'],
  [new CallError('bad_request', 'the source is deleted', false, 'unknown_queue'), 'lost'],
  [new Error('the term has ended'), 'lost'],
]

for (const [error, fate] of FATES)
  test(`a job is ${fate} after "${error.message}"`, async () => {
    const { scene, forward } = createSender('a')
    scene.onRequest = () => Promise.reject(error)
    assert.equal(await forward(jobWith('body')), fate)
  })

test('a large body is uploaded for three copies at a time, and the caller gets it too', async () => {
  const { sender, targets, outline } = createSender('a', 'b', 'c', 'd')
  const job = jobWith('', LARGE)
  const bodies: Buffer[] = []
  assert.equal(await sender.forward(job, 'rejected', job.message, targets, (body) => bodies.push(body)), 'closed')
  assert.deepEqual(outline(), ['keep a,b,c', 'close d'])
  assert.deepEqual(bodies, [LARGE_BODY])
  assert.ok(targets.every(({ native }) => native.hasLarge))
})
