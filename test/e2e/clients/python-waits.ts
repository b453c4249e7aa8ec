/** One workflow that parks in Node, is replayed and parks again in Python, and ends in Node. */
import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import type { TestContext } from 'node:test'
import { connect, type WorkflowContext } from '../../../src/client/client.ts'
import { PYTHON, PYTHON_ENV } from '../../support/clients/python-package.ts'
import { waitFor } from '../../support/wait.ts'
import { watch } from '../processes/broker-harness.ts'

const QUEUE = 'mixed waits'
const LIMIT_MS = 60_000
/** Its accent is a character of its own, so the name would change if a library normalised it. */
const APPROVAL = 'cafe\u0301 😀'

const PROGRAM = `
import asyncio, json, sys
from compasso.aio import CallError, Client
key, queue, approval = sys.argv[1:]
async def handle(job):
    seen = [await job.race(job.wait_for("a"), job.wait_for("b"))]
    for timeout_ms in (0, None):
        try: seen.append(await job.wait_for(approval, timeout_ms=timeout_ms))
        except CallError as error: seen.append(error.code)
    await job.sleep(approval, 1)
    print(json.dumps(seen))
    await job.wait_for("end")
async def main():
    await Client(key=key).workflow(queue).work(handle).wait()
asyncio.run(main())
`

async function handle(job: WorkflowContext): Promise<unknown[]> {
  const winner = await job.race(
    () => job.waitFor('a'),
    () => job.waitFor('b'),
  )
  const first = await job.waitFor(APPROVAL, { timeoutMs: 0 }).catch((error) => error.code)
  const second = await job.waitFor(APPROVAL)
  // Python comes here first, and fixes an earlier time.
  await job.sleep(APPROVAL, 86_400_000)
  await job.waitFor('end')
  return [winner, first, second]
}

export async function crossWaits(t: TestContext, key: string): Promise<void> {
  const client = connect({ key })
  t.after(() => client.close(0))
  const queue = client.workflow(QUEUE)
  await queue.set({ attempts: 1 })
  const job = await queue.start('a', null)
  const isParkedFor = async (name: string): Promise<boolean | undefined> =>
    (await queue.get(job.id))?.waits_for?.some((wait) => wait.name === name)
  const expected = ['b', 'wait_timeout', 'yes']

  await queue.signal(job.id, 'b', 'b')
  const first = queue.work(handle)
  await waitFor(() => isParkedFor(APPROVAL), 'the workflow to park in Node', LIMIT_MS)
  await first.stop()
  await queue.signal(job.id, 'a', 'a')
  await queue.signal(job.id, APPROVAL, 'yes')

  const { child, output } = watch(spawn(PYTHON, ['-c', PROGRAM, key, QUEUE, APPROVAL], { env: PYTHON_ENV }))
  t.after(() => child.kill('SIGKILL'))
  await waitFor(() => isParkedFor('end'), output, LIMIT_MS)
  child.kill('SIGTERM')
  await once(child, 'close')
  assert.deepEqual(JSON.parse(/^\[.*\]$/m.exec(output())![0]), expected)

  await queue.signal(job.id, 'end')
  queue.work(handle)
  assert.deepEqual(await job.result({ signal: AbortSignal.timeout(LIMIT_MS) }), expected)
}
