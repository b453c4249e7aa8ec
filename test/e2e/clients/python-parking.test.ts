/** When a Python worker must not park a job yet. */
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
    async def ask(job):
        await asyncio.sleep(1)
        await job.step("ask", steps, None)
    async def handle(job):
        await asyncio.gather(*(job.step(str(i), steps, i) for i in range(job.payload)))
        asking = asyncio.create_task(ask(job))
        await job.wait_for("approval")
        await asking
    await client.work("orders", handle).wait()
asyncio.run(main())
`

test('Python parks no job before its steps are safe', { skip: packageIsMissing() }, async (t) => {
  const cluster = await startCluster({ servers: 1, env: { JOBS_IN_MEMORY: '1000' } })
  const client = connect({ broker: cluster.config.brokerUrls })
  t.after(() => client.close(0).then(() => cluster.stop()))
  await cluster.ready
  const orders = client.queue('orders')
  const steps = client.queue('steps')
  await Promise.all([orders.set({ attempts: 1 }), steps.set()])
  steps.work({ concurrency: 1000 }, () => null)
  const { child, output } = watch(spawn(PYTHON, ['-c', PROGRAM, cluster.config.brokerUrls[0]!], { env: PYTHON_ENV }))
  t.after(() => child.kill('SIGKILL'))
  const untilDelayed = async (fanOut: number) => {
    const { n } = await orders.add(fanOut)
    return waitFor(() => orders.get(n).then((job) => job?.state === 'delayed' && job), output, LIMIT_MS)
  }

  await t.test('a task that is not awaited yet adds its step first', async () => {
    assert.ok((await untilDelayed(0)).parked)
    assert.equal((await client.call('history', { channel: 'steps' })).items.length, 1)
  })
  await t.test('a job with unlinked steps is postponed instead', async () => {
    const { parked, attempt } = await untilDelayed(2100)
    assert.deepEqual([parked, attempt], [undefined, 0])
  })
})
