/** When a server's turn lasts for many requests. The requests state when they came, so no test depends on time. */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { Affinity } from '../../../src/broker/affinity.ts'
import { createBackEnd } from '../../../src/broker/backend.ts'
import { Dispatch, type Request } from '../../../src/broker/dispatch.ts'
import { dial } from '../../../src/platform/net/zmtp/zmtp.ts'
import { encode } from '../../../src/protocol/msgpack/codec.ts'
import { writePark } from '../../../src/protocol/park.ts'
import { freePorts } from '../../e2e/processes/broker-harness.ts'
import { waitFor } from '../../support/wait.ts'

const PUBLISH = { service: 'publish', data: {} }
const HANG = encode({ service: 'publish', data: 'hang' })

/** Three workers that answer everything except HANG. */
async function setUp(t: TestContext, options: { hasAffinity?: boolean } = { hasAffinity: true }) {
  const url = `tcp://127.0.0.1:${(await freePorts(1))[0]}`
  const table = new Dispatch({ redispatchMs: 500, maxRequests: 10_000, maxBytes: 1 << 20 })
  let onReply = (): void => {}
  const backEnd = await createBackEnd({
    ...options,
    name: 'servers',
    url,
    toFrames: ({ body }) => [body],
    onReply: () => onReply(),
    onClosed() {},
    onWorkers() {},
  })
  t.after(() => backEnd.close())
  for (let i = 0; i < 3; i++) {
    const onMessage = (frames: Buffer[]): unknown => HANG.equals(frames[0]!) || line.send(frames)
    const line: ReturnType<typeof dial> = dial(url, { heartbeats: false, onMessage, onRoom() {} })
    t.after(() => line.close())
  }
  await waitFor(() => backEnd.workers === 3, 'the workers')
  /** Before this moment, so never long after the last reply. */
  const begun = performance.now()
  const send = (body: Buffer, more: Partial<Request> = {}): Request => {
    const request = Object.assign(table.add(0, [], body, 1, begun), more)
    backEnd.send(request)
    return request
  }
  /** Sends requests, each after the last reply. @returns their workers */
  const call = async (times: number, more = (): Partial<Request> => ({})): Promise<number[]> => {
    const workers: number[] = []
    while (workers.length < times)
      await new Promise<void>((resolve) => {
        onReply = resolve
        workers.push(send(encode(PUBLISH), more()).worker)
      })
    return workers
  }
  await call(1, afterPause)
  return { send, call }
}

let pauses = 0
const afterPause = (): Partial<Request> => ({ cameAt: performance.now() + 6 * ++pauses })

/** How many requests each turn had. */
function turnsOf(workers: readonly number[]): number[] {
  const lengths: number[] = []
  for (const [i, worker] of workers.entries()) lengths.push(worker === workers[i - 1] ? lengths.pop()! + 1 : 1)
  return lengths
}

const ones = (length: number): number[] => Array(length).fill(1)

test('in a stream of single publications, the servers take turns with 1,024 at a time', async (t) => {
  const { call } = await setUp(t)
  const workers = await call(2100)
  assert.deepEqual(turnsOf(workers), [...ones(63), 960, 1024, 53])
  assert.equal(new Set(workers.slice(63)).size, 3)
  assert.deepEqual(turnsOf([workers.at(-1)!, ...(await call(1, afterPause)), ...(await call(10))]), ones(12))
})

test("publications at a person's pace and short bursts take turns one by one", async (t) => {
  const { call } = await setUp(t)
  const workers = await call(80, afterPause)
  for (let burst = 0; burst < 3; burst++) workers.push(...(await call(1, afterPause)), ...(await call(64)))
  assert.deepEqual(turnsOf(workers), ones(workers.length))
})

test('publications reach every server, whatever other requests come between them', async (t) => {
  const { call } = await setUp(t)
  const workers: number[] = []
  for (let i = 0; i < 3; i++) {
    workers.push(...(await call(1, afterPause)))
    await call(2, () => ({ body: encode({ service: 'history' }) }))
  }
  assert.equal(new Set(workers).size, 3)
})

test('batches and other services take turns one by one, and so do the requests for routed workers', async (t) => {
  const { call } = await setUp(t)
  for (const body of [encode([PUBLISH, PUBLISH]), encode({ service: 'publisher' }), encode({ service: 'sum' })])
    assert.deepEqual(turnsOf(await call(80, () => ({ body }))), ones(80))
  assert.deepEqual(turnsOf(await (await setUp(t, {})).call(80)), ones(80))
})

test('a publication that is sent again or was handed back goes to another server', async (t) => {
  const { call } = await setUp(t)
  for (const again of [{ attempts: 1 }, { returned: 1 }]) {
    const worker = (await call(70)).at(-1)!
    assert.notEqual((await call(1, () => ({ ...again, worker })))[0], worker)
  }
})

test('a turn ends when its server owes 256 replies', async (t) => {
  const { call, send } = await setUp(t)
  const last = (await call(70)).at(-1)!
  const workers = Array.from({ length: 260 }, () => send(HANG).worker)
  assert.deepEqual([workers[0], turnsOf(workers)], [last, [256, 4]])
})

test('a turn ends when its server has owed a reply for 50 ms, or has gone', () => {
  const table = new Dispatch({ redispatchMs: 500, maxRequests: 10_000, maxBytes: 1 << 20 })
  const workers = [0, 1, 2].map(() => ({ unanswered: 0, stall: { since: 0 } }))
  const affinity = new Affinity<(typeof workers)[number]>()
  let chosen = 0
  const next = () => workers[chosen++ % 3]!
  const choose = (at: number, hasRoom = true) =>
    affinity.choose(table.add(0, [], encode(PUBLISH), 1, at), at, next, () => hasRoom)!
  for (let i = 0; i < 70; i++) choose(0)
  const first = choose(0)
  first.unanswered = 1
  assert.equal(choose(49), first)
  const second = choose(50)
  assert.notEqual(second, first)
  assert.equal(choose(51), second)
  assert.notEqual(choose(52, false), second)
})

function forJobs() {
  const table = new Dispatch({ redispatchMs: 500, maxRequests: 10_000, maxBytes: 1 << 20 })
  const workers = [0, 1, 2].map(() => ({ unanswered: 0, stall: { since: 0 } }))
  const affinity = new Affinity<(typeof workers)[number]>()
  let chosen = 0
  const next = () => workers[chosen++ % 3]!
  const choose = (at: number, body: unknown) =>
    workers.indexOf(affinity.choose(table.add(0, [], encode(body), 1, at), at, next, () => true)!)
  return { workers, affinity, choose }
}

test('the short requests of jobs stay with one server for a minute, or until it falls behind', () => {
  const { workers, choose } = forJobs()
  const [add, take, finish] = ['enqueue', 'queue.take', 'queue.finish'].map((service) => ({ service, data: {} }))
  assert.deepEqual([choose(0, add), choose(10, take), choose(59_000, [finish, finish])], [0, 0, 0])
  assert.deepEqual(
    [choose(59_001, { ...add, data: 'x'.repeat(4096) }), choose(59_002, { service: 'queue.job' })],
    [1, 2],
  )
  assert.equal(choose(59_003, { service: 'users' }), 0)
  assert.deepEqual([choose(60_000, take), choose(61_000, add)], [1, 1])
  workers[1]!.unanswered = 1
  assert.deepEqual([choose(61_001, add), choose(61_002, finish)], [2, 2])
})

test('a refusal that may be retried ends the turn of jobs, and a final one does not', () => {
  const { workers, affinity, choose } = forJobs()
  const add = { service: 'enqueue', data: {} }
  const after = (retriable: boolean) => {
    affinity.replied(workers[0]!, encode({ ...add, data: { status: 'erro', retriable } }), 1)
    return choose(1, add)
  }
  assert.deepEqual([choose(0, add), after(false), after(true)], [0, 0, 1])
})

test("the listener's reads go to the server of the jobs, until one of them is stale", () => {
  const { workers, affinity, choose } = forJobs()
  const stale = encode({ service: 'queues', data: { stale: true, timestamp: 2 ** 41, clock: 2 ** 40 } })
  for (const service of ['enqueue', 'listener', 'queues']) assert.equal(choose(0, { service }), 0)
  affinity.replied(workers[0]!, Buffer.from(writePark({ key: 'take q', waitMs: 1, againMs: null }, stale)), 1)
  assert.equal(choose(1, { service: 'queues' }), 0)
  affinity.replied(workers[0]!, stale, 1)
  assert.equal(choose(2, { service: 'queues' }), 1)
})

test("a node's own server gets publications and jobs, and other requests take turns", () => {
  const { workers, affinity, choose } = forJobs()
  affinity.prefer(workers[2]!)
  const bodies = [PUBLISH, [PUBLISH, PUBLISH], { service: 'queue.take' }, { service: 'sum' }, { service: 'sum' }]
  assert.deepEqual(
    bodies.map((body, minute) => choose(60_000 * minute, body)),
    [2, 2, 2, 0, 1],
  )
})

test('the own server shares long messages while it is busy, and all requests while it is behind', () => {
  const { workers, affinity, choose } = forJobs()
  const [own, long] = [workers[2]!, { service: 'enqueue', data: 'x'.repeat(4096) }]
  affinity.prefer(own)
  own.unanswered = 7
  assert.equal(choose(0, long), 2)
  own.unanswered = 8
  assert.deepEqual([choose(0, long), choose(49, PUBLISH), choose(50, PUBLISH)], [0, 2, 1])
  own.unanswered = 0
  assert.deepEqual([choose(51, PUBLISH), choose(52, PUBLISH)], [2, 2])
})

test('after a refusal that may be retried, the own server counts as any other for 5 s', () => {
  const { workers, affinity, choose } = forJobs()
  affinity.prefer(workers[2]!)
  affinity.replied(workers[2]!, encode({ ...PUBLISH, data: { status: 'erro', retriable: true } }), 0)
  assert.deepEqual(
    [1, 4999, 5000].map((at) => choose(at, { service: 'enqueue' })),
    [0, 0, 2],
  )
})
