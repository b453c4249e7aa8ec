/** Caps warn early, hurt only whoever has reached them, and have a way out. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { fitMemory } from '../../../src/platform/base/memory.ts'
import { createCapWarnings } from '../../../src/platform/metrics/caps.ts'
import { describeUse, fillingCaps } from '../../../src/protocol/caps.ts'
import type { Data } from '../../../src/protocol/envelope.ts'
import { STATE_CAPS } from '../../../src/services/caps.ts'
import { createBench } from '../queues/harness.ts'

test('a cap warns at each mark and then daily, however its use swings', () => {
  const said: string[] = []
  const cap = { name: 'c', what: 'things', used: (used: number) => used, limit: () => 100, remedy: 'tidy up' }
  const look = createCapWarnings([cap], (_, text) => said.push(/\d+/.exec(text)![0]))
  for (const used of [49, 50, 0, 51, 89, 90, 60, 100]) look(used, 0)
  for (const used of [10, 70, 71]) look(used, 86_400_000)
  assert.deepEqual(said, ['50', '90', '70'])
})

test('budgets shrink only below 512 MiB', () => {
  const budgets = [Infinity, 2048, 512, 384, 256, 64].map((mib) => fitMemory(1000, 100, mib * 2 ** 20))
  assert.deepEqual(budgets, [1000, 1000, 1000, 555, 111, 100])
})

test('H8: open uploads stop only their own channel or key', () => {
  for (const hasManyKeys of [false, true]) {
    const { call } = createBench()
    let count = 0
    const begin = (channel: string, key: string): boolean =>
      call('upload:begin', { upload: `${++count}`.padStart(16, '0'), as: 'text', bytes: 1, channel, key }).status ===
      'OK'
    for (const queue of ['hog', 'other']) call('queue.set', { queue })
    while (begin('hog', hasManyKeys ? `${count}` : 'a'));
    assert.deepEqual([count, begin('hog', 'b')], [1001, !hasManyKeys])
    for (let i = 0; i < 100; i++) assert.ok(begin('other', `${i}`))
  }
})

test("dead parents do not take the links of other queues' steps, and a drop frees theirs", () => {
  const { call, state } = createBench()
  state.queues.accepted = 100
  for (const queue of ['hog', 'other', 'steps']) call('queue.set', { queue, workflow: queue !== 'steps' })
  const runParent = (queue: string, length: number): Data => {
    const { n } = call('enqueue', { channel: queue, payload: 1 })
    const { lease } = call('queue.take', { queue, waits: true, workflow: true })
    const jobs = Array.from({ length }, (_, payload) => ({ payload, dedupe: `${n}/${queue}/${payload}` }))
    const reason = call('step:add', { queue, n, lease, to: 'steps', jobs }).reason
    call('queue.finish', { queue, lease, failed: [{ n, error: 'no', final: true }] })
    return { n, reason }
  }
  const { n } = runParent('hog', 200)
  assert.equal(state.queues.byName.get('hog')!.dead, 1)
  assert.deepEqual([runParent('hog', 1).reason, runParent('other', 1).reason], ['too_many_steps', undefined])
  assert.match(fillingCaps(STATE_CAPS, state).map(describeUse).join(), /links of steps .* queue hog has 204/)
  call('queue.drop', { queue: 'hog', jobs: [n] })
  assert.equal(runParent('hog', 1).reason, undefined)
})

test('names of RPC services can be freed', () => {
  const { call, state } = createBench()
  state.served = Array.from({ length: 1000 }, (_, i) => ({ name: `test-${i}`, summary: '', schema: null }))
  assert.match(call('serve', { name: 'resize' }).description, /service:forget/)
  assert.deepEqual(fillingCaps(STATE_CAPS, state)[0]!.largest, { name: 'the name test-*', used: 1000 })
  const forget = (name: string): string => call('service:forget', { name }).code ?? `${state.served.length}`
  assert.deepEqual(['test-1', 'test-1', '*'].map(forget), ['999', 'not_found', 'bad_request'])
  assert.deepEqual([call('serve', { name: 'resize' }).status, forget('test-*')], ['OK', '1'])
})
