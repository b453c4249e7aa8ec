/** A Python worker parks no workflow whose steps the cluster has no capacity to link. */
import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { test } from 'node:test'
import { connect } from '../../../src/client/client.ts'
import { PYTHON, PYTHON_ENV, packageIsMissing } from '../../support/clients/python-package.ts'
import { startCluster, waitFor } from '../../support/cluster/cluster.ts'
import { watch } from '../processes/broker-harness.ts'

const LIMIT_MS = 60_000
const PROGRAM = `
import asyncio, sys
from compasso.aio import Client
async def main():
    client = Client(sys.argv[1])
    steps = client.queue("steps")
    async def handle(job):
        await asyncio.gather(*(job.step(str(i), steps, i) for i in range(job.payload)))
    await client.workflow("orders").work(handle).wait()
asyncio.run(main())
`

test('Python postpones a workflow with too many steps', { skip: packageIsMissing() }, async (t) => {
  const cluster = await startCluster({ servers: 1, env: { JOBS_IN_MEMORY: '1000' } })
  const client = connect({ broker: cluster.config.brokerUrls })
  t.after(() => client.close(0).then(() => cluster.stop()))
  await cluster.ready
  const orders = client.workflow('orders')
  const steps = client.queue('steps')
  await Promise.all([orders.set({ attempts: 1 }), steps.set()])
  steps.work({ concurrency: 1000 }, () => null)
  const { child, output } = watch(spawn(PYTHON, ['-c', PROGRAM, cluster.config.brokerUrls[0]!], { env: PYTHON_ENV }))
  t.after(() => child.kill('SIGKILL'))
  await orders.start('a', 2100)
  await waitFor(() => output().includes('it is postponed, because there is no capacity'), output, LIMIT_MS)
  const isDelayed = () => orders.get('a').then((job) => job?.state === 'delayed' && job)
  const { parked, attempt } = await waitFor(isDelayed, output, LIMIT_MS)
  assert.deepEqual([parked, attempt], [undefined, 0])
})
