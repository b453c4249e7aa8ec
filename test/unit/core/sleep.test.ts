/** What the clocks do when machines sleep: the wall clock goes on while the monotonic clock stands still. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { correct, createPhysical, followWall, syncedAt } from '../../../src/core/time/physical.ts'
import { clockStatus, createTimekeeper, stepTime, type TimekeepingInput } from '../../../src/core/time/timekeeper.ts'
import type { Instance, Member, Rank, View } from '../../../src/protocol/replica.ts'

const EPOCH = 1.7e12
const NIGHT_MS = 8 * 3_600_000
/** The speed of a clock that is far ahead. */
const FALL_BACK_SPEED = 0.55
const createClock = () => createPhysical(0, EPOCH, { skewMs: 0, driftPpm: 0 })

/** Timekeepers in one view, whose messages take no time. */
function createServers(count: number) {
  const members = Array.from(
    { length: count },
    (_, index): Member => ({
      rank: (index + 1) as Rank,
      instance: String(index) as Instance,
      origin: `server-${index + 1}@1` as Member['origin'],
      endpoint: { peer: '' },
    }),
  )
  const view: View = { number: 1, nonce: 'n', cluster: 'c', quorum: (count >> 1) + 1, members }
  const keepers = members.map(({ rank }) => createTimekeeper(rank, createClock()))
  let now = 0
  const give = (index: number, input: TimekeepingInput): void => {
    const from = { cluster: 'c', rank: members[index]!.rank, instance: members[index]!.instance, clock: 0 }
    for (const effect of stepTime(keepers[index]!, now, input)) {
      if (effect.type === 'log') all.logs.push(effect.text)
      if (effect.type !== 'send' || (all.losesCorrections && effect.message.type === 'correct')) continue
      give(Number(effect.to), { type: 'message', from, message: effect.message })
    }
  }
  const all = {
    /** By how much each wall clock is ahead of the monotonic one. */
    set: members.map(() => 0),
    losesCorrections: false,
    logs: [] as string[],
    run(ms: number): void {
      for (const end = now + ms; now < end;) {
        now += 50
        for (const [index, set] of all.set.entries()) give(index, { type: 'tick', wall: EPOCH + now + set })
      }
    },
    ahead: (): number[] => keepers.map((keeper) => Math.round(clockStatus(keeper, now).now - EPOCH - now)),
  }
  for (const index of members.keys()) give(index, { type: 'view', view })
  all.run(10_000)
  return all
}

test('a clock steps forward if it is more than 10 s behind, and never steps back', () => {
  const shown = (goal: number): number => {
    const clock = createClock()
    correct(clock, 0, { goal, epoch: 0, bound: { half: 0, ppm: 0, since: EPOCH } })
    return syncedAt(clock, 0) - EPOCH
  }
  assert.deepEqual([10_000, 10_001, NIGHT_MS, -NIGHT_MS].map(shown), [0, 10_001, NIGHT_MS, 0])
})

for (const count of [1, 3, 5])
  test(`a cluster of ${count} has the right time within two seconds after a night's sleep`, () => {
    const all = createServers(count)
    all.set.fill(NIGHT_MS)
    all.run(2000)
    assert.deepEqual(all.ahead(), all.set)
    assert.equal(all.logs.filter((text) => text.endsWith('steps forward')).length, count)
  })

test('servers that notice the sleep in different rounds step once all of them have', () => {
  const all = createServers(3)
  for (const index of [0, 1, 2]) {
    assert.deepEqual(all.ahead(), [0, 0, 0])
    all.set[index] = NIGHT_MS
    all.run(6000)
  }
  assert.deepEqual(all.ahead(), all.set)
})

test('a server whose correction was lost steps in a later round, although only two clocks vote', () => {
  const all = createServers(2)
  all.set.fill(NIGHT_MS)
  all.losesCorrections = true
  all.run(2000)
  assert.deepEqual(all.ahead(), [NIGHT_MS, 0])
  all.losesCorrections = false
  all.run(6000)
  assert.deepEqual(all.ahead(), all.set)
})

test('a server without rounds follows its wall clock: forward in a step, and back slowly', () => {
  const clock = createClock()
  followWall(clock, 1000, EPOCH + 1000 + NIGHT_MS)
  assert.equal(syncedAt(clock, 1000), EPOCH + 1000 + NIGHT_MS)
  followWall(clock, 1000, EPOCH + NIGHT_MS)
  assert.equal(syncedAt(clock, 2000), EPOCH + 1000 + 1000 * FALL_BACK_SPEED + NIGHT_MS)
  assert.equal(syncedAt(clock, 5000), EPOCH + 4000 + NIGHT_MS)
})
