/** A short run of the fuzzer, and the proof that it finds what it looks for. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { fuzz } from '../../../fuzz/run.ts'
import { TARGETS } from '../../../fuzz/targets/index.ts'

const PLAN = { seed: 1, inputs: 400, msEach: Infinity, hangMs: 20_000 }
const FAULTY = { ...PLAN, inputs: 3000, module: new URL('./faulty.js', import.meta.url).href }

test('every decoder survives, accepts some inputs and refuses others', async () => {
  const module = new URL('../../../fuzz/targets/index.js', import.meta.url).href
  for (const { name, inputs, accepted, failure } of await fuzz({ ...PLAN, module, names: Object.keys(TARGETS) })) {
    assert.equal(failure, null, `${failure}\nnpm run fuzz -- ${name} --seed ${PLAN.seed} --inputs ${inputs}`)
    assert.ok(accepted > PLAN.inputs / 100 && accepted < PLAN.inputs, `${name} accepted ${accepted}`)
  }
})

test('the fuzzer finds crashes, lost promises and leaks, and goes on after each', async () => {
  const results = await fuzz({ ...FAULTY, names: ['throws', 'waits', 'keepsBuffers', 'keepsArrays', 'sound'] })
  const kinds = results.map(({ failure }) => failure?.split(':')[0])
  assert.deepEqual(kinds, ['crash', 'hang', 'memory', 'memory', undefined])
  const [again] = await fuzz({ ...FAULTY, names: ['throws'], inputs: results[0]!.inputs })
  assert.match(again!.failure!, /TypeError.*faulty\.[jt]s/s, 'the repetition has a stack trace')
})

test('the fuzzer ends an endless loop', async () => {
  const [result] = await fuzz({ ...FAULTY, names: ['loops'], hangMs: 500 })
  assert.match(result!.failure!, /^hang: one input took/)
})
