import assert from 'node:assert/strict'
import { once } from 'node:events'
import { test } from 'node:test'
import { setImmediate } from 'node:timers/promises'
import type { CallError, Job, Queue, WorkflowContext, WorkflowFunction } from '../../../src/client/client.ts'
import { makeJob, makeWorkflowJob } from '../../../src/run/testing/testing.ts'

const bills = { name: 'bills' } as Queue<number, string>

function handle(job: Job<number>): string {
  job.signal.throwIfAborted()
  job.progress(0)
  job.sendTo(bills, job.payload)
  return `attempt ${job.attempt}`
}

test('a job for a test needs only a payload', () => {
  assert.equal(handle(makeJob(7)), 'attempt 1')
})

test('a test sees the follow-ups and the postponement of its job', () => {
  const seen: unknown[] = []
  const note = (...given: unknown[]) => seen.push(given)
  const job = makeJob(7, { attempt: 2, send: note, postpone: note })
  assert.equal(handle(job), 'attempt 2')
  assert.throws(() => job.postpone(5), { code: 'postponed' })
  assert.deepEqual(seen, [['bills', 7], [5]])
})

test('the steps and waits of a plain job for a test name the upgrade step', async () => {
  assert.throws(() => makeJob(7, { step() {} } as object), /option step was removed.*queue convert/)
  await assert.rejects((makeJob(7) as unknown as WorkflowContext).waitFor('go'), /queue convert/)
})

test("a test answers the steps of a workflow's job, and sees its sleeps", async () => {
  const sleeps: unknown[] = []
  const job = makeWorkflowJob(7, {
    step: (name, queue, payload) => `${name} ${queue.name} ${payload}`,
    sleep: (...given) => sleeps.push(given),
  })
  await job.sleep('nap', 1e9)
  assert.deepEqual([await job.step('charge', bills, 7), sleeps], ['charge bills 7', [['nap', 1e9]]])
  await assert.rejects(makeWorkflowJob(7).step('charge', bills, 7), /"charge" needs a result, as in makeWorkflowJob/)
})

test("a workflow's job for a test calls its runs, unless the test stands in for them", async () => {
  const handler: WorkflowFunction<number, string> = async (job) => {
    const paid = await job.run('charge', () => 'paid').catch((error: Error) => error.message)
    await job.sleep('a month', 1e9)
    return job.payload > 1 ? paid : job.beginAgain(2)
  }
  const decline = (): never => assert.fail('declined')
  assert.equal(await handler(makeWorkflowJob(2)), 'paid')
  assert.match(await handler(makeWorkflowJob(2, { run: decline })), /^run_failed: run "charge" has failed: .*declined/)
  assert.equal(
    await handler(makeWorkflowJob<number>(1, { beginAgain: (next) => `again with ${next}` })),
    'again with 2',
  )
})

test("a workflow's job for a test signals a loser's run, and lets it clean up before the race ends", async () => {
  const events: unknown[] = []
  const job = makeWorkflowJob(null, { waitFor: () => 'cancelled' })
  const book = async () => {
    try {
      await job.run('hotel', ({ signal }) => once(signal, 'abort').then(() => setImmediate(events.push('hotel ends'))))
    } catch (error) {
      await job.run('undo', () => events.push(`undo ${(error as CallError).code}`))
      throw error
    }
  }
  events.push(await job.race(book, () => job.waitFor('cancel')))
  assert.deepEqual(events, ['hotel ends', 'undo cancelled', 'cancelled'])
})

test("a workflow's job for a test ends a shield, and throws the error of a clean-up", async () => {
  const called: string[] = []
  const job = makeWorkflowJob(null)
  const effect = (name: string) => job.run(name, () => setImmediate(called.push(name)))
  const transfer = async () => {
    await job.shield(() => effect('debit').then(() => effect('credit')))
    await effect('ship')
  }
  const fail = () => job.run('check', () => assert.fail('declined'))
  await assert.rejects(job.all(transfer, fail), /declined/)
  assert.deepEqual(called, ['debit', 'credit'])
  const spoilt = () => job.waitFor('never', { timeoutMs: 1 }).finally(fail)
  await assert.rejects(
    job.race(spoilt, () => 'at once'),
    { code: 'run_failed', originalName: 'AssertionError' },
  )
})

test("a workflow's job for a test cancels the losers of job.race", async () => {
  const called: string[] = []
  const job = makeWorkflowJob(null, { waitFor: () => 'cancelled' })
  const book = async () => {
    for (const part of ['hotel', 'flight']) await job.run(part, () => setImmediate(called.push(part)))
  }
  assert.equal(await job.race(book, () => job.waitFor('cancel')), 'cancelled')
  await setImmediate()
  await setImmediate()
  assert.deepEqual(called, ['hotel'])
})

test("a workflow's job for a test refuses a value that cannot be stored, and lets no undo run", async () => {
  const ships = { name: 'ships' } as never
  for (const mistake of [
    (job) => job.run('charge', (): unknown => new Response()),
    (job) => job.step('ship', ships, new Set()),
    (job) => job.beginAgain(new Set()),
  ] satisfies WorkflowFunction[]) {
    const job = makeWorkflowJob<unknown>(null, { step() {} })
    await assert.rejects(
      mistake(job).catch(() => job.run('refund', () => assert.fail())),
      /cannot be stored/,
    )
  }
})

test("a workflow's job for a test has job.all", async () => {
  const job = makeWorkflowJob(null, { waitFor: () => 'ana' })
  const [price, manager]: [number, string] = await job.all(
    () => job.run('quote', () => 7),
    () => job.waitFor<string>('go'),
  )
  assert.deepEqual([price, manager], [7, 'ana'])
})

test("a wait of a workflow's job for a test loses its race against a sleep, unless the test answers it", async () => {
  const handler: WorkflowFunction<null, string> = async (job) =>
    (await Promise.race([job.waitFor<string>('cancel'), job.sleep('a month', 1e9)])) ?? 'renewed'
  assert.equal(await handler(makeWorkflowJob(null)), 'renewed')
  assert.equal(await handler(makeWorkflowJob(null, { waitFor: () => 'too dear' })), 'too dear')
  await assert.rejects(makeWorkflowJob(null).waitFor('go'), /"go" needs a value, as in makeWorkflowJob/)
})
