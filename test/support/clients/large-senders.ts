import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import type { TestContext } from 'node:test'
import { type CallError, connect } from '../../../src/client/client.ts'
import { LIMITS } from '../../../src/protocol/limits.ts'
import { withFreshReads } from './patient-client.ts'

/** Lets 50 clients send the largest payload at once. Each must be stored, or get a retriable refusal. */
export async function sendLargestAtOnce(t: TestContext, broker: string | string[]): Promise<void> {
  const clients = Array.from({ length: 50 }, () => connect({ broker }))
  t.after(() => Promise.all(clients.map((client) => client.close(0))))
  await clients[0]!.call('queue.set', { queue: 'jobs' })
  const [payload, refusals] = [randomBytes(LIMITS.large.bytes), [] as CallError[]]
  await Promise.all(
    clients.map(({ call }) => call('enqueue', { channel: 'jobs', payload }).catch((error) => refusals.push(error))),
  )
  assert.deepEqual(
    refusals.filter(({ retriable }) => !retriable),
    [],
  )
  const { waiting } = (await withFreshReads(clients[0]!).call('queues', {})).queues[0]!
  t.diagnostic(`${waiting} stored, ${refusals.length} refused`)
  // A write that has timed out may be stored too.
  assert.ok(waiting >= Math.max(1, clients.length - refusals.length) && waiting <= clients.length)
}
