import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { createBackEnd } from '../../../src/broker/backend.ts'
import { Dispatch } from '../../../src/broker/dispatch.ts'
import { connectDirectly } from '../../../src/platform/net/direct.ts'
import { dial } from '../../../src/platform/net/zmtp/zmtp.ts'
import { CHECKS_CALLERS } from '../../../src/protocol/caller.ts'
import { readWakes } from '../../../src/protocol/park.ts'
import { writePace } from '../../../src/protocol/slow-server.ts'
import { freePorts } from '../../e2e/processes/broker-harness.ts'
import { openPeer } from '../../support/clients/zmtp.ts'
import { waitFor } from '../../support/wait.ts'

async function setUp(t: TestContext, requiredIdentity?: string) {
  const port = (await freePorts(1))[0]!
  const url = `tcp://127.0.0.1:${port}`
  const table = new Dispatch({ redispatchMs: 500, maxRequests: 1000, maxBytes: 1 << 20 })
  const replies: string[] = []
  const closed: number[] = []
  const backEnd = await createBackEnd({
    name: 'servers',
    url,
    toFrames: ({ body }) => [body],
    requiredIdentity,
    onReply: (frames) => replies.push(String(frames[0])),
    onClosed: (worker) => closed.push(worker),
    onWorkers() {},
  })
  t.after(() => backEnd.close())
  const send = (text: string) => {
    const request = table.add(0, [], Buffer.from(text), 1, 0)
    backEnd.send(request)
    return request
  }
  /** A worker that keeps what it gets, and answers when it is told to. */
  const work = async (identity = '') => {
    const before = backEnd.workers
    const got: string[] = []
    const line = dial(url, {
      identity,
      heartbeats: false,
      onMessage: (frames) => got.push(String(frames[0])),
      onRoom() {},
    })
    t.after(() => line.close())
    await waitFor(() => backEnd.workers > before && line.isOpen, 'the worker')
    return { got, answer: (text: string) => line.send([Buffer.from(text)]), close: () => line.close() }
  }
  return { backEnd, closed, port, replies, send, work }
}

test('requests wait for a worker in order, and finished ones are skipped', async (t) => {
  const { backEnd, send, work } = await setUp(t)
  const requests = ['a', 'b', 'c'].map(send)
  assert.deepEqual([backEnd.waiting, backEnd.open, backEnd.workers], [3, false, 0])
  requests[1]!.done = true
  const { got, close } = await work()
  await waitFor(() => got.length === 2, 'the requests')
  assert.deepEqual(got, ['a', 'c'])
  assert.deepEqual([backEnd.waiting, backEnd.open], [0, true])
  close()
  await waitFor(() => backEnd.workers === 0, 'the worker to be gone')
  assert.equal(backEnd.open, false)
})

test('requests queued for a stalled worker survive its death, unless they were given up', async (t) => {
  const { backEnd, port, send } = await setUp(t)
  const { socket } = await openPeer({ port, kind: 'DEALER' })
  await waitFor(() => backEnd.workers === 1, 'the worker')
  // Far more than the kernel takes for it.
  const requests = Array.from({ length: 300 }, () => send('x'.repeat(100_000)))
  socket.destroy()
  await waitFor(() => backEnd.workers === 0, 'the worker to be gone')
  const { waiting } = backEnd
  assert.ok(waiting > 100, `${waiting} wait`)
  requests.at(-1)!.done = true
  backEnd.forgetDone()
  assert.equal(backEnd.waiting, waiting - 1)
})

test('a worker that answers gets more requests than one that hangs', async (t) => {
  const { replies, send, work } = await setUp(t)
  const still = await work()
  const quick = await work()
  for (let i = 1; i <= 20; i++) {
    send(`${i}`)
    await waitFor(() => still.got.length + quick.got.length === i, 'the request')
    const answered = replies.length
    if (quick.got.at(-1) !== `${i}`) continue
    quick.answer('done')
    await waitFor(() => replies.length > answered, 'the answer')
  }
  assert.deepEqual([still.got.length, quick.got.length], [1, 19])
})

test('a closed worker is named by the number that its requests have', async (t) => {
  const { closed, send, work } = await setUp(t)
  const first = await work()
  const kept = send('a')
  const second = await work()
  const lost = send('b')
  await waitFor(() => first.got.length === 1 && second.got.length === 1, 'the requests')
  second.close()
  await waitFor(() => closed.length === 1, 'the worker to be gone')
  assert.deepEqual(closed, [lost.worker])
  await work()
  assert.equal(new Set([kept.worker, lost.worker, send('c').worker]).size, 3, 'no number is used twice')
})

test('a repeat goes to another worker even if that is busier, and to the same one if it is alone', async (t) => {
  const { backEnd, send, work } = await setUp(t)
  const busy = await work()
  const repeated = send('a')
  backEnd.send(repeated)
  send('b')
  const paused = await work()
  backEnd.send(send('c'))
  await waitFor(() => busy.got.length + paused.got.length === 5, 'the requests')
  assert.deepEqual([busy.got, paused.got], [['a', 'a', 'b', 'c'], ['c']])
})

test('only the worker that owes a reply while another one answers has stalled', async (t) => {
  const { backEnd, replies, send, work } = await setUp(t)
  const still = await work()
  const { worker } = send('a')
  const quick = await work()
  const findStalled = (): number[] => backEnd.findStalled(performance.now(), 0)
  assert.deepEqual([findStalled(), backEnd.findStalled(performance.now() + 5000, 0)], [[], []], 'nobody has answered')
  send('b')
  quick.answer('done')
  await waitFor(() => findStalled().length > 0, 'the stall')
  assert.deepEqual(findStalled(), [worker])
  still.answer('done')
  await waitFor(() => replies.length === 2, 'the late answer')
  assert.deepEqual(findStalled(), [])
})

test('a server that does not enforce rights gets no request', async (t) => {
  const { backEnd, send, work } = await setUp(t, CHECKS_CALLERS)
  const got: Buffer[][] = []
  const unchecking = dial(backEnd.endpoint, { heartbeats: false, onMessage: (frames) => got.push(frames), onRoom() {} })
  t.after(() => unchecking.close())
  await waitFor(() => unchecking.isOpen, 'its connection')
  for (let i = 0; i < 4; i++) send('limited')
  const checking = await work(CHECKS_CALLERS)
  await waitFor(() => checking.got.length === 4, 'all requests at the other server')
  assert.deepEqual([got, backEnd.workers], [[], 1])
})

test('servers with slow disks get no requests while they are a minority', async (t) => {
  const { backEnd, send } = await setUp(t)
  const servers = [1, 2, 3].map(() => connectDirectly(backEnd.direct, { isOpen: () => true, onMessage() {} }))
  const takers = () => [...new Set(Array.from({ length: 60 }, () => send('a').worker))].sort()
  servers[2]!.send(writePace(true))
  assert.deepEqual(takers(), [1, 2])
  servers[1]!.send(writePace(true))
  assert.deepEqual(takers(), [1, 2, 3])
  servers[2]!.send(writePace(false))
  assert.deepEqual(takers(), [1, 3])
  servers[0]!.close()
  assert.deepEqual(takers(), [2, 3])
  assert.equal(readWakes(writePace(true)[1]!).size, 0, 'it wakes nobody')
})
