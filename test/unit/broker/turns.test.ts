/** When a server's turn lasts for many requests. The requests state when they came, so no test depends on time. */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { createBackEnd } from '../../../src/broker/backend.ts'
import { Dispatch, type Request } from '../../../src/broker/dispatch.ts'
import { dial } from '../../../src/platform/net/zmtp/zmtp.ts'
import { freePorts } from '../../e2e/processes/broker-harness.ts'
import { waitFor } from '../../support/wait.ts'

/** Three workers that answer everything except `hang`. */
async function setUp(t: TestContext, options: { keepsTurns?: boolean } = { keepsTurns: true }) {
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
    const onMessage = (frames: Buffer[]): unknown => String(frames[0]) === 'hang' || line.send(frames)
    const line: ReturnType<typeof dial> = dial(url, { heartbeats: false, onMessage, onRoom() {} })
    t.after(() => line.close())
  }
  await waitFor(() => backEnd.workers === 3, 'the workers')
  /** Before this moment, so never long after the last reply. */
  const begun = performance.now()
  const send = (text: string, more: Partial<Request> = {}): Request => {
    const request = Object.assign(table.add(0, [], Buffer.from(text), 1, begun), more)
    backEnd.send(request)
    return request
  }
  /** Sends requests, each after the last reply. @returns their workers */
  const call = async (times: number, more = (): Partial<Request> => ({})): Promise<number[]> => {
    const workers: number[] = []
    while (workers.length < times)
      await new Promise<void>((resolve) => {
        onReply = resolve
        workers.push(send('sum', more()).worker)
      })
    return workers
  }
  await call(1, afterPause)
  return { send, call }
}

const afterPause = (): Partial<Request> => ({ cameAt: performance.now() + 5 })

/** How many requests each turn had. */
function turnsOf(workers: readonly number[]): number[] {
  const turns: number[] = []
  for (const [i, worker] of workers.entries()) turns.push(worker === workers[i - 1] ? turns.pop()! + 1 : 1)
  return turns
}

const ones = (length: number): number[] => Array(length).fill(1)

test('in a long streak of single requests, the servers take turns with 256 at a time', async (t) => {
  const { call } = await setUp(t)
  const workers = await call(800)
  assert.deepEqual(turnsOf(workers), [...ones(63), 192, 256, 256, 33])
  assert.equal(new Set(workers.slice(255)).size, 3)
  assert.deepEqual(turnsOf([workers.at(-1)!, ...(await call(1, afterPause)), ...(await call(10))]), ones(12))
})

test("requests at a person's pace and short bursts take turns one by one", async (t) => {
  const { call } = await setUp(t)
  const workers = await call(80, afterPause)
  for (let burst = 0; burst < 3; burst++) workers.push(...(await call(1, afterPause)), ...(await call(64)))
  assert.deepEqual(turnsOf(workers), ones(workers.length))
})

test('batches take turns one by one, and so do the requests for routed workers', async (t) => {
  assert.deepEqual(turnsOf(await (await setUp(t)).call(80, () => ({ count: 2 }))), ones(80))
  assert.deepEqual(turnsOf(await (await setUp(t, {})).call(80)), ones(80))
})

test('a turn ends when its server owes a reply, and when a request is sent again or was handed back', async (t) => {
  const { call, send } = await setUp(t)
  for (const again of [{ attempts: 1 }, { returned: 1 }]) {
    const worker = (await call(70)).at(-1)!
    assert.notEqual((await call(1, () => ({ ...again, worker })))[0], worker)
  }
  const last = (await call(70)).at(-1)!
  assert.equal(send('hang').worker, last)
  assert.ok(!(await call(80)).includes(last))
})
