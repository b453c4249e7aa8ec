/** The check that publishing is as fast as usual while a server is cut off from `ref`. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Operation } from '../../sim/checks/operation.ts'
import { runSeed } from '../../sim/cluster/cluster.ts'
import { checkLatency, type Trouble } from '../../sim/weather/alone.ts'

const CUT: Trouble = { kind: 'cut from ref', from: 100_000, until: 0, well: 0 }
const [FAST, SLOW] = [16, 700]

const times = (count: number, latency: (i: number) => number): number[] =>
  Array.from({ length: count }, (_, i) => latency(i))

/** One batch a second for each latency, of `size` publications each. */
const batchesFrom = (from: number, latencies: readonly number[], size: number): Operation[] =>
  latencies.flatMap((latency, i) => {
    const invokedAt = from + 1000 * i
    const batch = Array.from({ length: size }, (_, index) => `c1-${invokedAt}-${index}`)
    const request = { client: 'c1', service: 'publish', data: {}, batch, brokerLife: 1, code: null, seen: null }
    return batch.map((id): Operation => ({ ...request, id, invokedAt, answeredAt: invokedAt + latency, result: 'ok' }))
  })

function verdictOn(during: readonly number[], size = 1, usual = times(20, () => FAST)): string {
  const operations = [...batchesFrom(1000, usual, size), ...batchesFrom(CUT.from + 6000, during, size)]
  const failures: string[] = []
  const judged = checkLatency(operations, [CUT], new Map(), (what) => failures.push(what))
  return failures.length > 0 ? 'failed' : judged > 0 ? 'passed' : 'not judged'
}

test('the check fails if all batches are slow, or those of one server in five', () => {
  const [all, some] = [times(10, () => 3 * FAST), times(20, (i) => (i % 5 === 0 ? SLOW : FAST))]
  assert.deepEqual([verdictOn(all), verdictOn(some)], ['failed', 'failed'])
})

test('two slow batches do not fail the check, however large they are', () => {
  const during = times(10, (i) => (i === 2 || i === 7 ? SLOW : FAST))
  assert.deepEqual([verdictOn(during), verdictOn(during, 6)], ['passed', 'passed'])
})

test('a few batches are not judged, however many publications they have', () => {
  const [few, many] = [times(9, () => FAST), times(20, () => SLOW)]
  assert.deepEqual([verdictOn(few, 6), verdictOn(many, 6, few)], ['not judged', 'not judged'])
})

test('a single publication that waits for seconds fails the check', () => {
  assert.equal(verdictOn([5001]), 'failed')
})

test('simulated runs have enough batches to be judged', () => {
  const isJudged = (seed: number): boolean => runSeed(seed, { profile: 'one at a time' }).faults.has('latency judged')
  assert.ok([1, 2, 3, 4].some(isJudged))
})
