/** `client.workflow` and its commands on a real cluster. test/sim/workflows/records.test.ts has the edge cases. */
import assert from 'node:assert/strict'
import { after, before, test } from 'node:test'
import { transform } from 'esbuild'
import { connect, type FullClient, type WorkflowFunction } from '../../../src/client/client.ts'
import { Payload } from '../../../src/protocol/payload/payload.ts'
import { assertParks, WORKFLOW_CASES } from '../../support/clients/workflow-cases.ts'
import { type Cluster, startCluster, waitFor } from '../../support/cluster/cluster.ts'

let cluster: Cluster
let client: FullClient

before(async () => {
  cluster = await startCluster({ servers: 1, bots: 0 })
  client = connect({ broker: cluster.config.brokerUrls })
  await cluster.ready
})
after(async () => {
  await client?.close(0)
  await cluster?.stop()
})

for (const [title, run] of Object.entries(WORKFLOW_CASES)) test(title, () => run(client))

test('a handler that is compiled for a target without async functions parks', async () => {
  const source =
    "export default async (job) => { await job.run('first', () => 1); return await job.waitFor('approval') }"
  const { code } = await transform(source, { target: 'es2016' })
  assert.doesNotMatch(code, /\bawait\b/)
  await assertParks(client, 'es2016', (await import(`data:text/javascript,${encodeURIComponent(code)}`)).default)
})

/** What `operations` gives in the first execution of a workflow, and in a replay. */
async function firstAndReplayed(worker: FullClient, name: string, operations: WorkflowFunction): Promise<unknown[]> {
  const flows = worker.workflow(name)
  await flows.set()
  const seen: unknown[] = []
  flows.work(async (job) => {
    seen.push(await operations(job))
    await job.sleep('pause', 86_400_000)
  })
  await flows.start('a', null)
  await waitFor(async () => seen.length > 0 && (await flows.counts()).parked === 1, 'the parking')
  await flows.skipWait('a')
  await flows.result('a')
  return [seen[0], seen.at(-1)]
}

const ODD_VALUES = [
  new Map<unknown, number>([
    [1, 1],
    ['1', 2],
  ]),
  JSON.parse('{"__proto__":{"admin":true}}'),
  { list: [-0, 2n ** 60n, new Date(5), Buffer.of(1)] },
  { prices: new Map([[17, 1.5]]), large: 'x'.repeat(300_000) },
  null,
]
const runOddValues: WorkflowFunction = (job) => Promise.all(ODD_VALUES.map((value) => job.run('get', () => value)))

test('a run gives maps with any keys unchanged, in the first execution as in a replay', async () => {
  assert.deepEqual(await firstAndReplayed(client, 'maps', runOddValues), [ODD_VALUES, ODD_VALUES])
})

test('with exact payloads, a run gives a Payload, in the first execution as in a replay', async (t) => {
  const exact = connect({ broker: cluster.config.brokerUrls, exactPayloads: true })
  t.after(() => exact.close(0))
  const executions = (await firstAndReplayed(exact, 'exact', runOddValues)) as Payload[][]
  assert.ok(executions.flat().every((value) => value instanceof Payload))
  const [first, replayed] = executions.map((values) => values.map(({ text }) => text))
  assert.deepEqual(first, replayed)
})

test('the error of a step has the same text in a replay, whatever its name', async () => {
  const failing = client.queue('failing')
  await failing.set({ attempts: 1 })
  failing.work({ onError() {} }, () => Promise.reject(new Error('no bank')))
  const [first, replayed] = await firstAndReplayed(client, 'names', (job) =>
    Promise.all(['a/b', 'a/b', 'v#1.2', 'x'.repeat(200)].map((name) => job.step(name, failing, null).catch(String))),
  )
  assert.deepEqual(first, replayed)
  assert.deepEqual(String(first).match(/(?<=step ")[^"]*/g), ['a/b', 'a/b', 'v#1.2', '…'])
})
