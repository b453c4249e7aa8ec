/** The Berkeley algorithm. `clocksOf` takes each server's offset in ms, and gives the servers the ranks 1, 2, 3 … */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import * as fc from 'fast-check'
import {
  agree,
  betterSample,
  errorOf,
  type Sample,
  type SeenClock,
  sampleOf,
  TOLERANCE_MS,
} from '../../../src/core/time/berkeley.ts'
import type { Rank } from '../../../src/protocol/replica.ts'

const HOUR_MS = 3_600_000
const TOO_FAR_MS = 2 * TOLERANCE_MS

const clock = (rank: number, shows: number, more: Partial<SeenClock> = {}): SeenClock => ({
  rank: rank as Rank,
  shows,
  wants: shows,
  fresh: false,
  ...more,
})
const clocksOf = (...shows: number[]): SeenClock[] => shows.map((one, index) => clock(index + 1, one))

test('clocks that disagree by seconds agree on their average', () => {
  const agreed = agree(clocksOf(3000, -2000, 500), 3)
  assert.deepEqual(agreed, { at: 500, voters: [1, 2, 3], thrownOut: [] })
})

test('an outlier is excluded and does not move the other clocks', () => {
  assert.deepEqual(agree(clocksOf(0, HOUR_MS, 10), 3), { at: 5, voters: [1, 3], thrownOut: [2] })
  assert.deepEqual(agree(clocksOf(-HOUR_MS, HOUR_MS, 10, 20, 30), 5), {
    at: 20,
    voters: [3, 4, 5],
    thrownOut: [1, 2],
  })
})

test('agreement needs a majority within the tolerance, and servers that did not answer count against it', () => {
  assert.equal(agree(clocksOf(0, TOO_FAR_MS), 2), null)
  assert.equal(agree(clocksOf(0, 0, TOO_FAR_MS, TOO_FAR_MS), 4), null)
  assert.equal(agree(clocksOf(0, 1), 4), null)
  assert.notEqual(agree(clocksOf(0, 1, 2), 4), null)
})

test('a pending correction counts as applied, so it is not applied twice', () => {
  const slewing = [clock(1, 0), clock(2, 2000, { wants: 0 }), clock(3, -3000, { wants: 0 })]
  assert.equal(agree(slewing, 3)?.at, 0)
})

test('a clock is excluded if either its current time or its target is far off', () => {
  assert.deepEqual(agree([clock(1, 0), clock(2, 0, { wants: HOUR_MS }), clock(3, 0)], 3)?.thrownOut, [2])
  assert.deepEqual(agree([clock(1, 0), clock(2, HOUR_MS, { wants: 0 }), clock(3, 0)], 3)?.thrownOut, [2])
})

test('a new server gets the time of the servers that agreed before, if they are a majority', () => {
  const newcomer = clock(3, 3000, { fresh: true })
  assert.deepEqual(agree([clock(1, 0), clock(2, 2), newcomer], 3), { at: 1, voters: [1, 2], thrownOut: [] })
  assert.equal(agree([clock(1, 0), clock(2, 0, { fresh: true }), newcomer], 3)?.at, 1000)
})

const clocks = fc
  .array(
    fc.record({
      shows: fc.integer({ min: -40_000, max: 40_000 }),
      wants: fc.integer({ min: -40_000, max: 40_000 }),
      fresh: fc.boolean(),
    }),
    { minLength: 1, maxLength: 7 },
  )
  .map((list) => list.map((one, index) => clock(index + 1, one.shows, one)))

/** Every subset, to compare with. */
function largest(list: readonly SeenClock[]): number {
  let most = 0
  for (let chosen = 1; chosen < 2 ** list.length; chosen++) {
    const set = list.filter((_, index) => chosen & (1 << index))
    const near = (of: (one: SeenClock) => number): boolean =>
      Math.max(...set.map(of)) - Math.min(...set.map(of)) <= TOLERANCE_MS
    if (near(({ shows }) => shows) && near(({ wants }) => wants)) most = Math.max(most, set.length)
  }
  return most
}

test('the agreeing clocks are a majority within the tolerance, and are found whenever one exists', async () => {
  await fc.assert(
    fc.property(clocks, (list) => {
      const agreed = agree(list, list.length)
      assert.equal(agreed !== null, largest(list) * 2 > list.length)
      if (agreed === null) return
      const voters = list.filter(({ rank }) => agreed.voters.includes(rank))
      assert.ok(voters.length * 2 > list.length)
      assert.equal(largest(voters), voters.length)
      const wants = voters.map((one) => one.wants)
      assert.ok(agreed.at >= Math.min(...wants) - 1e-6 && agreed.at <= Math.max(...wants) + 1e-6)
      for (const rank of agreed.thrownOut) {
        assert.ok(!agreed.voters.includes(rank))
        assert.equal(largest([...voters, list.find((one) => one.rank === rank)!]), voters.length)
      }
    }),
  )
})

test('agreement does not depend on the order of the clocks', async () => {
  await fc.assert(
    fc.property(clocks, (list) => {
      const there = agree(list, list.length)
      const back = agree([...list].reverse(), list.length)
      assert.deepEqual([back?.voters.length], [there?.voters.length])
    }),
  )
})

test('the true offset is within the bound for any delays and any drift', async () => {
  const ms = fc.double({ min: 0, max: 3000, noNaN: true })
  const ppm = fc.double({ min: -100, max: 100, noNaN: true })
  await fc.assert(
    fc.property(ms, ms, ms, ppm, ppm, fc.integer({ min: -5000, max: 5000 }), (there, back, later, mine, its, ahead) => {
      const own = (at: number): number => at * (1 + mine / 1e6)
      const other = (at: number): number => ahead + at * (1 + its / 1e6)
      const reading = { raw: other(there), adjust: 0, wants: 0, fresh: false, epoch: 0, driftBound: 100 }
      const sample = sampleOf(reading, own(0), own(there + back), 100)
      const now = there + back + later
      const error = Math.abs(sample.offset - (other(now) - own(now)))
      assert.ok(error <= errorOf(sample, own(now)) + 1e-6, `off by ${error}`)
    }),
    // Once, the drift of the clock that measures the time since was forgotten.
    { examples: [[0, 50.00000570155496, 0, -99.99999999016352, 99.99999999987797, -2099]] },
  )
})

test('the sample with the smaller current bound wins: a short round trip, until it is too old', () => {
  const sample = (half: number, asked: number): Sample => ({ offset: 0, half, asked, raw: 0, ppm: 200 })
  const short = sample(0.2, 0)
  assert.equal(betterSample(null, short, 0), short)
  assert.equal(betterSample(short, sample(2, 2000), 3000), short)
  assert.equal(betterSample(short, sample(2, 20_000), 21_000).half, 2)
})
