/** A parent adds large steps in Node. Its second attempt, in Python, must find the same steps and return the same values. */
import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import type { TestContext } from 'node:test'
import { isDeepStrictEqual } from 'node:util'
import { connect, JobError } from '../../../src/client/client.ts'
import { PYTHON, PYTHON_ENV } from '../../support/clients/python-package.ts'

const PROGRAM = `
import sys, compasso
client = compasso.Client(key=sys.argv[1])
def handle(job):
    text, data, odd = job.payload
    payloads = [text, data, {**dict(reversed(odd.items())), "whole": float(odd["whole"])}]
    return [job.step(str(index), client.queue("large steps"), one) for index, one in enumerate(payloads)]
client.work("large parents", handle).wait()
`
const ODD = {
  whole: 2 ** 40,
  numbers: [0.1, 1e-7, 1e20, 1e21, -5, -(2 ** 40), 2 ** 53, 2n ** 64n - 1n, Number.NaN],
  others: [new Date(1_800_000_000_123), Buffer.from([0]), new Map([[1, 2]]), { $bin: 'AA==' }, null, '\u2028"\n'],
  '😀': 1,
  '\uffff': 2,
}

export async function crossLargeValues(t: TestContext, key: string): Promise<void> {
  const client = connect({ key })
  t.after(() => client.close(0))
  const [parents, steps] = [client.queue<unknown[], unknown>('large parents'), client.queue('large steps')]
  await Promise.all([parents.set({ backoffMs: 0 }), steps.set()])
  steps.work((job) => job.payload)
  const text = 'é😀'.repeat(45_000)
  const workflow = await parents.add([text, Buffer.alloc(270_000, 255), { ...ODD, text }])

  let earlier: unknown[] = []
  const first = parents.work({ onError() {} }, async (job) => {
    earlier = await Promise.all(job.payload.map((one, index) => job.step(String(index), steps, one)))
    void first.stop()
    throw new JobError('Python is to go on')
  })
  await first.done

  const child = spawn(PYTHON, ['-c', PROGRAM, key], { env: PYTHON_ENV, stdio: ['ignore', 'ignore', 'inherit'] })
  t.after(() => child.kill('SIGKILL'))
  assert.ok(isDeepStrictEqual(await workflow.result({ signal: AbortSignal.timeout(60_000) }), earlier))
  assert.ok(isDeepStrictEqual(earlier[2], { ...ODD, text }))
}
