/** Node adds large steps. Python adds them again, and must find the same jobs, and then returns their values. */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import type { TestContext } from 'node:test'
import { isDeepStrictEqual, promisify } from 'node:util'
import { connect } from '../../../src/client/client.ts'
import { PYTHON, PYTHON_ENV } from '../../support/clients/python-package.ts'

const PROGRAM = `
import json, sys, compasso
client, place = compasso.Client(key=sys.argv[1]), json.loads(sys.argv[2])
text, data, odd = client.workflow(place["queue"]).get("a")["payload"]
payloads = [text, data, {**dict(reversed(odd.items())), "whole": float(odd["whole"])}]
jobs = [{"dedupe": f"{place['n']}/{place['queue']}/{index}", "payload": one} for index, one in enumerate(payloads)]
numbers = client.call("step:add", {**place, "jobs": jobs})["ns"]
client.work(place["to"], lambda job: job.payload)
for n in numbers: client.result(place["to"], n)
print(numbers)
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
  const [parents, steps] = [client.workflow('large-parents'), client.queue('large-steps')]
  await Promise.all([parents.set({ leaseMs: 3_600_000 }), steps.set()])
  const text = 'é😀'.repeat(45_000)
  const payloads = [text, Buffer.alloc(270_000, 255), { ...ODD, text }]
  const { n } = await parents.start('a', payloads)
  const { lease } = await client.call('queue.take', { queue: parents.name, workflow: true, waits: true })
  const place = { queue: parents.name, n, lease: lease!, to: steps.name }
  const jobs = payloads.map((payload, index) => ({ dedupe: `${n}/${parents.name}/${index}`, payload }))
  const { ns } = await client.call('step:add', { ...place, jobs })

  const words = ['-c', PROGRAM, key, JSON.stringify(place)]
  const { stdout } = await promisify(execFile)(PYTHON, words, { env: PYTHON_ENV, timeout: 60_000 })
  assert.deepEqual(JSON.parse(stdout), ns)
  const results = await Promise.all(ns.map((step) => steps.result(step)))
  const direct = (await parents.get('a'))!.payload
  assert.ok(isDeepStrictEqual(results, direct))
  assert.ok(isDeepStrictEqual(results[2], { ...ODD, text }))
}
