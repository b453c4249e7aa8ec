/**
 * The cases of the rule `waits` for workflows with a record: what their replay needs stays, and goes with an erasure.
 */
import assert from 'node:assert/strict'
import { LIMITS } from '../../../src/protocol/limits.ts'
import { type AgeingNode, DAY_MS } from '../node.ts'
import { addStep, call, DIES, declare, finish, park, run, takeOne } from '../work.ts'

const queue = 'orders'
const id = 'order 17'
const largeOf = (secret: string): string => secret.padEnd(LIMITS.payloadBytes + 1, '.')

/** The workflow begins again, gets an entry of each kind with the secret in its name or value, and is parked. */
export async function beginRecord(node: AgeingNode, secret: string): Promise<number> {
  await declare(node, queue, { workflow: true })
  await declare(node, 'steps')
  await call(node, 'login', { user: 'ana' })
  const job = { channel: queue, user: 'ana', key: 'customer', dedupe: id, payload: 'x' }
  const { n } = await node.client.call('enqueue', job)
  await call(node, 'queue:signal', { queue, id, name: 'early', value: secret })
  await call(node, 'workflow:again', { ...(await takeOne(node, queue)), payload: secret })
  const held = await takeOne(node, queue)
  await call(node, 'queue.extend', { queue, lease: held.lease, progress: [{ n, value: secret }] })
  await call(node, 'workflow:run', { ...held, name: secret, result: largeOf(secret) })
  await call(node, 'workflow:run', { ...held, name: 'book', error: secret, final: true })
  await addStep(node, { ...held, inherit: { user: 'ana' } }, 'steps', 'charge')
  await finish(node, 'steps', { ...DIES, error: secret })
  await park(
    node,
    held,
    ['early', 'late'].map((name) => ({ kind: 'signal', name })),
  )
  return n
}

export async function replayRecord(node: AgeingNode): Promise<void> {
  const secret = 'a value'
  const n = await beginRecord(node, secret)
  for (let month = 0; month < 3; month++) {
    for (const name of [queue, 'steps'])
      for (let job = 0; job < 10; job++)
        await run(
          node,
          name,
          { payload: 'x'.repeat(20_000), dedupe: `${month} ${job}` },
          { result: 'x'.repeat(20_000) },
        )
    await node.pass(30 * DAY_MS, 3)
  }
  await node.restart()
  assert.equal((await node.client.call('queue.job', { queue, n })).progress, secret)
  assert.equal((await node.client.call('queue.jobs', { queue, parked: true })).jobs[0]?.progress, secret)
  assert.equal((await node.client.call('queue:signal', { queue, id, name: 'late', value: 2 })).n, n)
  const { entries } = await node.client.call('workflow:record', { ...(await takeOne(node, queue)), large: true })
  assert.deepEqual(
    entries.map(({ name, state, result, error }) => [name, state, result ?? error]),
    [
      ['', 'done', secret],
      [secret, 'done', largeOf(secret)],
      ['book', 'failed', secret],
      ['charge', 'dead', secret],
      ['early', 'done', secret],
      ['late', 'done', 2],
    ],
  )
}
