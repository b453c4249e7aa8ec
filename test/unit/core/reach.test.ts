/** What follows when a connection between two servers closes: at the replica, and then at `ref`. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { RefEffect } from '../../../src/core/ref/ref.ts'
import { step } from '../../../src/core/replica.ts'
import { reportOf } from '../../../src/core/views/report.ts'
import type { Instance } from '../../../src/protocol/replica.ts'
import { createWorld } from '../../scenario/run.ts'
import { beat, members, rank, run, settled } from './ref-harness.ts'

/** Three real replicas in a view, and a `ref` that gets their lists of silent members. */
function startThree() {
  const world = createWorld()
  world.run('start 3')
  world.run('wait 500')
  const { ref, servers } = settled()
  const replicaOf = (n: number) => world.servers.get(n)!.replica!
  const silentAt = (n: number): number[] => reportOf(replicaOf(n)).silent
  return {
    world,
    ref,
    silentAt,
    /** Tells server `n` about its connection to `other`. @returns whether it sends a report in the same step */
    reach(n: number, other: number, isReached: boolean): boolean {
      const input = { type: 'reach', server: `instance-${other}` as Instance, isReached } as const
      return step(replicaOf(n), replicaOf(n).now, [input]).some(({ type }) => type === 'report')
    },
    report: (now: number, ...ranks: number[]): RefEffect[] =>
      ranks.flatMap((n) => beat(ref, now, servers[n - 1]!, { silent: silentAt(n).map(rank) })),
  }
}

const warningsIn = (effects: readonly RefEffect[]): string[] =>
  effects.flatMap((effect) => (effect.type === 'log' && effect.level === 'warn' ? [effect.text] : []))

test('a member is reported in the step in which its connection closes, and until it opens again', () => {
  const { world, reach, silentAt } = startThree()
  assert.deepEqual([reach(1, 3, false), silentAt(1)], [true, [3]])
  assert.equal(reach(1, 3, false), false, 'nothing has changed')
  world.run('wait 2000')
  assert.deepEqual(silentAt(1), [3], 'it is heard, but cannot be answered')
  assert.deepEqual([reach(1, 3, true), silentAt(1)], [true, []])
})

test('the connection to a process that is not a member does not matter', () => {
  const { reach, silentAt } = startThree()
  assert.deepEqual([reach(1, 4, false), silentAt(1)], [false, []])
})

test('a closed connection is remembered in the next view, but not once its server has been left out', () => {
  const { world, reach, silentAt } = startThree()
  reach(1, 3, false)
  world.run('view 2: 1 2 3')
  assert.deepEqual(silentAt(1), [3])
  world.run('view 3: 1 2')
  assert.deepEqual(silentAt(1), [])
  world.run('view 4: 1 2 3')
  assert.deepEqual(silentAt(1), [])
})

test('a server is left out without any wait when the connections of both others close', () => {
  const { ref, reach, report } = startThree()
  for (const n of [1, 2]) reach(n, 3, false)
  assert.deepEqual(warningsIn(report(500, 1, 2)), ['new view'])
  assert.deepEqual(members(ref.view), [1, 2])
})

test('one link that breaks and is repaired leaves nobody out', () => {
  const { ref, reach, report } = startThree()
  const setLink = (isReached: boolean): boolean[] => [reach(1, 2, isReached), reach(2, 1, isReached)]
  assert.deepEqual(setLink(false), [true, true])
  for (let now = 500; now <= 3000; now += 500) report(now, 1, 2, 3)
  setLink(true)
  for (let now = 3100; now <= 8000; now += 500) report(now, 1, 2, 3)
  assert.equal(ref.view?.number, 1)
})

test('a server that loses both its connections cannot have another one left out', () => {
  const { ref, reach, report } = startThree()
  for (const other of [2, 3]) reach(1, other, false)
  report(500, 1)
  assert.equal(ref.view?.number, 1)
  report(600, 2, 3)
  assert.deepEqual(members(ref.view), [2, 3])
})

test('a server that stops in order causes no warning, even if its connections close before the view arrives', () => {
  const { ref, reach, report } = startThree()
  const effects = run(ref, 500, { type: 'leave', instance: '3a' as Instance })
  for (const n of [1, 2]) reach(n, 3, false)
  effects.push(...report(510, 1, 2))
  assert.deepEqual([warningsIn(effects), ref.view?.number, members(ref.view)], [[], 2, [1, 2]])
  assert.equal(ref.failures.size, 0, 'it may come back without a delay')
})
