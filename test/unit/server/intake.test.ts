import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import type { ClientRequest } from '../../../src/core/types.ts'
import { ClusterKey } from '../../../src/platform/keys/cluster-key.ts'
import { clusterGate } from '../../../src/platform/net/gates.ts'
import { listen, type Peer } from '../../../src/platform/net/zmtp/zmtp.ts'
import type { Envelope } from '../../../src/protocol/envelope.ts'
import { createClock } from '../../../src/protocol/lamport.ts'
import { decode, encode } from '../../../src/protocol/msgpack/codec.ts'
import { isPark, isWake, readPark, readWakes } from '../../../src/protocol/park.ts'
import type { Instance } from '../../../src/protocol/replica.ts'
import type { Application } from '../../../src/protocol/service.ts'
import { offerParking, stampClock, writeStamp } from '../../../src/protocol/stamp.ts'
import { createIntake } from '../../../src/server/clients/intake.ts'
import { answer, type ReplyTo } from '../../../src/server/clients/replies.ts'
import type { ServerContext } from '../../../src/server/context.ts'
import { createTime } from '../../../src/server/time.ts'
import { type RequestSchema, statelessService } from '../../../src/services/define.ts'
import { createApplication } from '../../../src/services/index.ts'
import { waitFor } from '../../support/wait.ts'

const HOST = { server: 'server-1', version: '0', node: '20', os: 'linux', uptimeSeconds: () => 1 }
const EMPTY = Buffer.alloc(0)

async function setUp(t: TestContext) {
  const app = createApplication(HOST, []) as Application
  const { schema } = app.services.get('info')!
  const slow = statelessService({
    name: 'slow',
    summary: 'Takes its time.',
    schema: schema as RequestSchema,
    answer() {
      const until = performance.now() + 6
      while (performance.now() < until);
      return { data: { status: 'sucesso' } }
    },
  })
  const services = new Map([...app.services, [slow.name, slow]])
  const clock = createClock()
  const passedOn: ClientRequest[] = []
  const replies: { stamp: Buffer; body: Envelope | Envelope[] }[] = []
  /** For each park its key, and for each wake its counts. */
  const waiting: unknown[] = []
  let server: Peer | null = null
  const owner = { clusterKey: new ClusterKey(), audit() {} }
  const broker = await listen('tcp://127.0.0.1:*', {
    kind: 'DEALER',
    gate: clusterGate(owner, 'servers'),
    onOpen(peer) {
      server = peer
    },
    onMessage(frames) {
      const [, stamp, , body] = frames
      if (isWake(frames)) waiting.push([...readWakes(frames[1]!)])
      else if (isPark(body!)) waiting.push(readPark(body!)!.park.key)
      else replies.push({ stamp: stamp!, body: decode(body!) as Envelope })
    },
  })
  t.after(() => broker.close())
  const counted = { exchanged: 0 }
  const context: ServerContext = {
    ...owner,
    name: 'server',
    instance: 'server-1' as Instance,
    logger: null as never,
    messages: null,
    jobsInMemory: 1000,
    extraDelayedJobs: 0,
    warn: assert.fail,
    clock,
    time: createTime(),
  }
  const intake = createIntake(context, {
    urls: [broker.endpoint],
    app: { ...app, services },
    onRequests: (requests) => passedOn.push(...requests),
    onExchange: (messages) => {
      counted.exchanged += messages
    },
  })
  t.after(() => intake.disconnect())
  intake.connect()
  await waitFor(() => server !== null, 'the server')
  const ask = (body: unknown, at: number, stamp = writeStamp(Buffer.alloc(8), 1, at)): void =>
    server!.send([Buffer.from('client'), stamp, EMPTY, Buffer.from(encode(body))])
  return { ask, intake, passedOn, replies, waiting, counted }
}

test('a quick request that needs no replica is answered on arrival, and still advances the clock', async (t) => {
  const { ask, intake, passedOn, replies, counted } = await setUp(t)
  ask({ service: 'sum', id: 'one', data: { a: 1, b: 2, clock: 40 } }, 41)
  await waitFor(() => replies.length === 1, 'the sum')
  const { stamp, body } = replies[0]!
  const { data, id } = body as Envelope
  assert.deepEqual([id, data.result, data.clock, stampClock(stamp)], ['one', 3, 42, 42])
  assert.deepEqual([passedOn.length, intake.unanswered, counted.exchanged], [0, 0, 2])

  // A clock that the broker did not believe is judged by the replica.
  ask({ service: 'sum', data: { a: 1, b: 2, clock: 2 ** 40 } }, 50)
  ask([{ service: 'slow' }, { service: 'slow' }, { service: 'users' }], 60)
  await waitFor(() => passedOn.length === 3, 'what is passed on')
  assert.deepEqual(
    passedOn.map(({ service }) => service),
    ['sum', 'slow', 'users'],
  )
  assert.deepEqual([replies.length, intake.unanswered], [1, 4])
  for (const { replyTo } of passedOn) answer(replyTo as ReplyTo, { data: { status: 'late' } })
  await waitFor(() => replies.length === 3, 'the other replies')
  assert.deepEqual(
    (replies[2]!.body as Envelope[]).map((reply) => reply.data.status),
    ['sucesso', 'late', 'late'],
  )
  assert.equal(intake.unanswered, 0)
})

test('reading stops at 2 MiB of unanswered requests, and goes on when a batch is answered', async (t) => {
  const { ask, intake, passedOn, replies } = await setUp(t)
  const data = { user: 'ana', channel: 'samba', message: 'x'.repeat(60_000) }
  for (let batch = 0; batch < 6; batch++)
    ask(
      Array.from({ length: 12 }, (_, i) => ({ service: 'publish', id: `${batch}-${i}`, data })),
      1,
    )
  const hasRead = async (batches: number): Promise<void> => {
    await waitFor(() => passedOn.length >= 12 * batches, `${batches} batches`)
    assert.deepEqual([passedOn.length, intake.unanswered], [12 * batches, 12 * (batches - replies.length)])
  }
  await hasRead(3)
  for (const { replyTo } of passedOn.slice(12, 24)) answer(replyTo as ReplyTo, { data: { status: 'OK' } })
  await waitFor(() => replies.length === 1, 'the reply')
  await hasRead(4)
})

test('a request is parked only if its stamp allows it, and an old broker gets no wakes', async (t) => {
  const { ask, intake, passedOn, replies, waiting } = await setUp(t)
  const poll = async (key: string, isParkable: boolean | null): Promise<void> => {
    const stamp = writeStamp(Buffer.alloc(8), 1, 1)
    if (isParkable !== null) offerParking(stamp, isParkable)
    ask({ service: 'users' }, 1, stamp)
    const { replyTo } = await waitFor(() => passedOn.pop(), 'the request')
    intake.wake({ [key]: 1 })
    answer(replyTo as ReplyTo, { data: { key }, park: { key, waitMs: 1000, againMs: null } })
  }
  await poll('old', null)
  await poll('last', false)
  await poll('parked', true)
  await waitFor(() => waiting.includes('parked'), 'the park')
  assert.deepEqual(waiting, [[['last', 1]], [['parked', 1]], 'parked'])
  assert.deepEqual([...replies.map(({ body }) => (body as Envelope).data.key), intake.unanswered], ['old', 'last', 0])
})
