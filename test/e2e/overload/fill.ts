/** Fills a server with jobs until it says `full`, and checks its memory then, in two compactions, and after a start. */
import assert from 'node:assert/strict'
import type { TestContext } from 'node:test'
import { type CallError, type Client, connect } from '../../../src/client/client.ts'
import { reportOf, useTool } from '../../support/clients/operator.ts'
import { startCluster, waitFor } from '../../support/cluster/cluster.ts'
import { assertPeak } from './server-peak.ts'

const MOST_JOBS = 5_000_000
/** The first compaction folds millions of lines. */
const CUT_MS = 600_000
export const PATIENT = { deadlineMs: 120_000 }

type Fields = { channel?: string | undefined; key?: string; dedupe?: string; delay_ms?: number; priority?: number }

export const AT_ONCE = 500

export function addMany(client: Client, next: () => Fields) {
  const all = Array.from({ length: AT_ONCE }, next)
  const jobs = all.map(({ channel: _, ...fields }) => ({ payload: 0, ...fields }))
  return client.call('enqueue', { channel: all[0]!.channel ?? 'jobs', jobs }, PATIENT)
}

type Options = { prepare?: (client: Client) => unknown; maySend?: (sent: number) => boolean }

export async function fill(t: TestContext, fieldsOf: (i: number) => Fields, { prepare, maySend }: Options = {}) {
  const cluster = await startCluster({ servers: 1, asShipped: true })
  const client = connect({ broker: `tcp://127.0.0.1:${cluster.config.brokerPort}` })
  t.after(() => client.close(0).then(() => cluster.stop()))
  await cluster.ready
  for (const queue of ['jobs', 'other']) await client.call('queue.set', { queue })
  await prepare?.(client)

  let sent = 0
  let refusal: CallError | undefined
  const send = async (): Promise<void> => {
    while (refusal === undefined && sent < MOST_JOBS) {
      if (maySend) await waitFor(() => maySend(sent), 'the worker', PATIENT.deadlineMs, 5)
      await addMany(client, () => fieldsOf(sent++)).catch((error) => {
        refusal ??= error
      })
    }
  }
  await Promise.all(Array.from({ length: 4 }, send))
  assertPeak(t, cluster, `after ${sent} jobs`)
  assert.match(String(refusal?.message), /^full: the servers have no memory/)

  // The second compaction begins with the snapshot of the first.
  for (const cut of ['a cut', 'another cut']) {
    const { position } = await reportOf(cluster)
    await useTool(cluster, 'keep', { default: true, bytes: 1_000_000 })
    await waitFor(async () => ((await reportOf(cluster)).base?.position ?? 0) > position, cut, CUT_MS, 1000)
    assertPeak(t, cluster, `after ${cut}`)
  }

  cluster.kill('server-1')
  client.work('other', {}, () => 'still works')
  for (const more of [{}, { delay_ms: 100 }, { priority: 9 }]) {
    const { n } = await client.call('enqueue', { channel: 'other', payload: 1, ...more }, PATIENT)
    assert.equal(await client.result('other', n), 'still works')
  }
  assertPeak(t, cluster, 'after a start')
  return client
}
