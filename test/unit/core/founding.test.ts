/** When `ref` founds a cluster from empty servers, and what it logs while it waits. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { RefEffect } from '../../../src/core/ref/ref.ts'
import { createRefState, persistedOf, type RefState } from '../../../src/core/ref/state.ts'
import type { Report } from '../../../src/protocol/replica.ts'
import { beat, fresh, members, rank, run } from './ref-harness.ts'

/** @returns what ref has logged */
function wait(ref: RefState, ranks: number[], report: Partial<Report> = {}): string[] {
  const effects = Array.from({ length: 20 }, (_, i) => ranks.flatMap((n) => beat(ref, 500 * i, fresh(n), report)))
  return effects.flat().flatMap((effect) => (effect.type === 'log' ? effect.text : []))
}

for (const [engine, report] of [
  ['the built-in engine', {}],
  ['a log', { log: '' }],
] as const) {
  test(`on ${engine}, two empty servers wait for the third, and ref says so once`, () => {
    const ref = createRefState(null, 3, 0)
    assert.match(wait(ref, [1, 3], report).join('\n'), /^waiting for server-2: .*$/)
    assert.equal(ref.cluster, '')
    beat(ref, 10_000, fresh(2), report)
    assert.notEqual(ref.cluster, '')
  })
}

test('no cluster is founded beside a backup that lies on the wrong host', () => {
  const ref = createRefState(null, 3, 0)
  const disks = [{ rank: rank(2), name: 'server-2', cluster: 'old' }]
  beat(ref, 0, fresh(1))
  run(ref, 0, { type: 'rank', name: 'server-1', exclude: [], disks })
  assert.match(wait(ref, [1, 2, 3]).join(), /the host of server-1 has the data of server-2/)
  assert.equal(ref.cluster, '')
})

test('an operator who lowers REPLICAS gets a cluster without the missing server', () => {
  const first = createRefState(null, 3, 0)
  wait(first, [1, 2])
  const ref = createRefState(persistedOf(first), 2, 0)
  wait(ref, [1, 2])
  assert.deepEqual(members(ref.view), [1, 2])
})

test('a ref without state does not speak of a first start while a server has the data of a cluster', () => {
  const told = wait(createRefState(null, 3, 0), [2], { cluster: 'old', known: { number: 5, nonce: 'n' } }).join()
  assert.match(told, /waiting for server-1 and server-3: too few/)
})

test('an empty server that is no member learns of no view until a member has installed one', () => {
  const viewIn = (effects: RefEffect[]): unknown => effects.find((effect) => effect.type === 'reply')!.data.view
  const ref = createRefState(null, 1, 0)
  beat(ref, 0, fresh(3))
  const founding = beat(ref, 10, fresh(1))
  assert.deepEqual(members(ref.view), [1])
  assert.deepEqual(founding.find((effect) => effect.type === 'push')?.to, ['1a'])
  assert.equal(viewIn(founding), ref.view)
  assert.equal(viewIn(beat(ref, 20, fresh(3))), null)

  beat(ref, 30, { ...fresh(1), fresh: false, installed: ref.view, known: 1, joining: false })
  assert.equal(viewIn(beat(ref, 40, fresh(3))), ref.view)
  const restarted = createRefState(persistedOf(ref), 1, 50)
  assert.equal(viewIn(beat(restarted, 60, fresh(3))), ref.view)
})
