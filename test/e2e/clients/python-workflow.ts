/** One workflow whose attempts run in Node, then in two Python workers that are killed, and in Node again. */
import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import type { TestContext } from 'node:test'
import { connect, JobError, type WorkflowContext } from '../../../src/client/client.ts'
import { PYTHON, PYTHON_ENV } from '../../support/clients/python-package.ts'
import { waitFor } from '../../support/wait.ts'
import { watch } from '../processes/broker-harness.ts'

/** A step's `dedupe` has this name in an escaped form. */
const PARENTS = "año's (mixed)! ~*&"
const STEPS = 'mixed steps'

/** Each worker runs the first `count` steps of a job, prints their results, and then hangs. */
const PRELUDE = `
import asyncio, functools, json, sys, threading
import compasso, compasso.aio
key, parents, steps, count = sys.argv[1:]
`
const THREADS = `
client = compasso.Client(key=key)
def handle(job):
    branches = [functools.partial(job.step, name, client.queue(steps), name) for name in job.payload[:int(count)]]
    print(json.dumps(job.gather(*branches)))
    threading.Event().wait()
client.workflow(parents).work(handle).wait()
`
const ASYNCIO = `
client = compasso.aio.Client(key=key)
async def handle(job):
    names = job.payload[:int(count)]
    print(json.dumps(await asyncio.gather(*(job.step(name, client.queue(steps), name) for name in names))))
    await asyncio.Future()
async def main():
    await client.workflow(parents).work(handle).wait()
asyncio.run(main())
`

/** Names of all lengths around that at which a `dedupe` becomes a hash. An emoji counts as two characters. */
const namesOf = (who: string): string[] => Array.from({ length: 14 }, (_, i) => `${who}/é😀${'x'.repeat(80 + i)}`)

export async function crossLanguages(t: TestContext, key: string): Promise<void> {
  const client = connect({ key })
  t.after(() => client.close(0))
  const parents = client.workflow<string[], number[]>(PARENTS)
  const steps = client.queue<string, number>(STEPS)
  await parents.set({ leaseMs: 1000, backoffMs: 0, attempts: 0 })
  await steps.set()
  steps.work({ concurrency: 16 }, (job) => job.n)
  const names = ['a', 'b', 'c'].flatMap(namesOf)
  const each = names.length / 3
  const runSteps = (job: WorkflowContext<string[]>, count: number): Promise<number[]> =>
    Promise.all(job.payload.slice(0, count).map((name) => job.step(name, steps, name)))
  const workflow = await parents.start('a', names)

  let earlier: number[] = []
  const first = parents.work({ onError() {} }, async (job) => {
    earlier = await runSteps(job, each)
    void first.stop()
    throw new JobError('Python is to go on')
  })
  await first.done

  for (const [index, program] of [THREADS, ASYNCIO].entries()) {
    const words = ['-c', PRELUDE + program, key, PARENTS, STEPS, String((index + 2) * each)]
    const { child, output } = watch(spawn(PYTHON, words, { env: PYTHON_ENV }))
    t.after(() => child.kill('SIGKILL'))
    const line = await waitFor(() => /^\[.*\]$/m.exec(output())?.[0], output, 60_000)
    child.kill('SIGKILL')
    await once(child, 'close')
    const results: number[] = JSON.parse(line)
    assert.deepEqual(results.slice(0, earlier.length), earlier)
    earlier = results
  }

  parents.work((job) => runSteps(job, names.length))
  assert.deepEqual(await workflow.result({ signal: AbortSignal.timeout(60_000) }), earlier)
  const { items } = await client.call('history', { channel: STEPS, after: 0, limit: 1000 })
  assert.deepEqual(items.map(({ payload }) => payload).sort(), names.toSorted())
}
