/** When the benchmark counts a job as done, and what it times. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setImmediate as nextTurn } from 'node:timers/promises'
import { Took } from '../../../bench/driver.ts'
import { measureCalls } from '../../../bench/load.ts'
import { keepBacklog } from '../../../bench/queues/drain.ts'
import { followJobs, type JobPayload, Outputs } from '../../../bench/queues/jobs.ts'

test('a job is done only when it is both confirmed and finished, in either order', async () => {
  const confirm: ((value: null) => void)[] = []
  const { operations, taken, finished } = followJobs(100, () => new Promise((resolve) => confirm.push(resolve)))
  const done: number[] = []
  for (const id of [0, 1]) void operations.job(id).then(() => done.push(id))
  confirm[0]!(null)
  taken(0)
  taken(1)
  finished(1)
  await nextTurn()
  assert.deepEqual([...done], [])
  finished(0)
  confirm[1]!(null)
  await nextTurn()
  assert.deepEqual(done.sort(), [0, 1])
})

test('a job that is refused fails', async () => {
  const { operations } = followJobs(100, () => Promise.reject(new Error('full')))
  await assert.rejects(operations.job(0), /full/)
})

test('payloads have about the bytes asked for, and their ids do not repeat in the next round', () => {
  const payloads: JobPayload[] = []
  const { operations } = followJobs(100, async (payload) => payloads.push(payload))
  for (const i of [0, 0]) void operations.job(i)
  assert.notEqual(payloads[0]!.id, payloads[1]!.id)
  assert.ok(Math.abs(Buffer.byteLength(JSON.stringify(payloads[0])) - 100) <= 10)
})

test('the time of a hand-over ends when the job is first taken', async (t) => {
  let now = 10
  t.mock.method(performance, 'now', () => now)
  const { operations, taken, finished } = followJobs(100, async () => {})
  const handOver = operations.handOver(0)
  for (now of [13, 20]) taken(0)
  finished(0)
  assert.deepEqual(await handOver, new Took(3))
  const { latencies } = await measureCalls(() => handOver, 1, 60, 2)
  assert.deepEqual([...latencies], [3, 3])
})

test('a second output of a job is doubled, and a second delivery of one output is not', () => {
  const outputs = new Outputs()
  outputs.add(0, 7)
  outputs.add(1, 8)
  outputs.add(0, 7)
  assert.equal(outputs.doubled, 0)
  outputs.add(1, 9)
  assert.equal(outputs.doubled, 1)
})

test('a backlog never runs dry, and a round at twice the known rate adds nothing', async () => {
  let [added, consumed] = [0, 0]
  const { prepare, next } = keepBacklog(
    100,
    async () => added++,
    () => assert.ok(++consumed <= added),
  )
  await prepare(1)
  for (let i = 0; i < 1500; i++) await next()
  await prepare(2)
  const before = added
  for (let i = 0; i < 6000; i++) await next()
  assert.equal(added, before)
})
