import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Job, Queue } from '../../../src/client/client.ts'
import { makeJob } from '../../../src/testing/testing.ts'

const bills = { name: 'bills' } as Queue<number, string>

async function handle(job: Job<number>): Promise<string> {
  job.signal.throwIfAborted()
  job.progress(0)
  job.sendTo(bills, job.payload)
  return job.isLast ? job.step('charge', bills, job.payload) : `attempt ${job.attempt}`
}

test('a job for a test needs only a payload', async () => {
  assert.equal(await handle(makeJob(7)), 'attempt 1')
})

test('a test sees the follow-ups of its job, and answers its steps', async () => {
  const sent: unknown[] = []
  const job = makeJob(7, {
    isLast: true,
    send: (...given) => sent.push(given),
    step: (name, queue, payload) => `${name} ${queue.name} ${payload}`,
  })
  assert.deepEqual([await handle(job), sent], ['charge bills 7', [['bills', 7]]])
})

test('a step without an answer says how to give one', async () => {
  await assert.rejects(handle(makeJob(7, { isLast: true })), /"charge" needs a result, as in makeJob/)
})

test('a test answers the waits of its job, and sees a postponement', async () => {
  const seen: unknown[] = []
  const note = (...given: unknown[]) => seen.push(given)
  const job = makeJob(7, { sleep: note, postpone: note, waitFor: (name) => `${name}!` })
  await job.sleep('nap', 1e9)
  assert.throws(() => job.postpone(5), { code: 'postponed' })
  assert.deepEqual([await job.waitFor('go'), seen], ['go!', [['nap', 1e9], [5]]])
  await assert.rejects(makeJob(7).waitFor('go'), /"go" needs a value, as in makeJob/)
})
