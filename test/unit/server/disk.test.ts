/** The rules of src/server/disk. */
import assert from 'node:assert/strict'
import { cpSync, mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { packageFile } from '../../../src/platform/base/installation.ts'
import { type DiskState, diskUseOf } from '../../../src/protocol/disk.ts'
import { createStateToTell } from '../../../src/server/disk/borrowing.ts'
import { forecast, HOUR_MS, type Sample, withSample } from '../../../src/server/disk/forecast.ts'
import { openDiskHistory } from '../../../src/server/disk/history.ts'
import { type DiskNote, judgeDisks } from '../../../src/server/disk/verdict.ts'
import { createApplication, withInternal } from '../../../src/services/index.ts'
import { temporaryFolder } from '../../support/temporary.ts'

test('a full disk stops only these services; list any other in src/protocol/disk.ts', () => {
  const stopped = [...withInternal(createApplication()).services.values()]
    .filter((service) => 'log' in service && diskUseOf(service, {}) === 'adds')
    .map(({ name }) => name)
  assert.deepEqual(stopped.sort(), [
    ...['(fire)', '(rewind)', 'enqueue', 'message', 'play', 'playlist.add', 'playlist.create'],
    ...['profile.set', 'publish', 'upload:begin'],
  ])
})

test('a full disk stops the producers on similar disks, and others only if the majority needs it', () => {
  const note = (rank: number, state: DiskState, isStuck = false): DiskNote => ({ rank, state, free: rank, isStuck })
  const judge = (notes: DiskNote[], live = [1, 2, 3], free = 1e9) =>
    Object.values(judgeDisks({ rank: 1, state: 'room', free }, notes, { ranks: [1, 2, 3], live }))
  assert.deepEqual(judge([note(2, 'full')]), ['full', 2])
  assert.deepEqual(judge([note(2, 'full')], [1, 3]), ['full', 2], 'it restarts')
  assert.deepEqual(judge([note(2, 'exhausted'), note(3, 'room')]), ['room', 3])
  assert.deepEqual(judge([note(2, 'full', true), note(3, 'room')]), ['room', 3])
  assert.deepEqual(judge([note(2, 'exhausted'), note(3, 'exhausted')]), ['exhausted', 3])
  assert.deepEqual(judge([note(2, 'exhausted')], [1, 2]), ['exhausted', 2])
  assert.deepEqual(judge([note(2, 'full')], [1, 2, 3], 2e9), ['room', 2])
  assert.deepEqual(judge([note(2, 'full')], [1, 2], 2e9), ['full', 2])
  assert.deepEqual(judge([note(4, 'full')]), ['room', Number.POSITIVE_INFINITY], 'it is forgotten')
})

test('a compaction that briefly exhausts a disk does not release the producers on other servers', () => {
  const [stateToTell, ranks] = [createStateToTell(), [1, 2, 3]]
  const elsewhere = (now: number, state: DiskState, isCompacting: boolean, free = 1): DiskState => {
    const note = { rank: 2, state: stateToTell({ state, free }, isCompacting, now), free, isStuck: false }
    return judgeDisks({ rank: 1, state: 'room', free: 1e8 }, [note], { ranks, live: ranks }).state
  }
  assert.equal(elsewhere(0, 'exhausted', false), 'room')
  assert.equal(elsewhere(1000, 'room', true), 'room')
  assert.equal(elsewhere(2000, 'exhausted', true), 'full')
  assert.equal(elsewhere(3000, 'exhausted', false), 'full', 'the free space may not have been read again')
  assert.equal(elsewhere(5000, 'exhausted', false), 'room', 'the compaction has not given the room back')
  assert.equal(elsewhere(6000, 'exhausted', true, 0), 'room', 'the compaction cannot end')
})

/** For each hour, the forecast in hours. */
function forecasts(length: number, headroomAt: (hour: number) => number): (number | null)[] {
  let samples: Sample[] = []
  return Array.from({ length }, (_, hour) => {
    samples = withSample(samples, hour, headroomAt(hour))
    const ms = forecast(samples)
    return ms === null ? null : ms / HOUR_MS
  })
}

test('steady growth is foretold from the end of the first day', () => {
  for (const [hour, left] of forecasts(96, (hour) => 96 - hour).entries()) if (hour >= 23) assert.equal(left, 96 - hour)
})

test('a saw-tooth, a burst, and growth that has ended foretell nothing', () => {
  const assertNone = (from: number, headroomAt: (hour: number) => number): void =>
    assert.deepEqual([...new Set(forecasts(300, headroomAt).slice(from))], [null])
  for (const period of [2, 5, 24, 25]) assertNone(period + 24, (hour) => 30 - (hour % period))
  assertNone(0, (hour) => (hour < 120 ? 1000 : hour === 120 ? 500 : 10))
  assertNone(200, (hour) => Math.max(10, 110 - hour))
  assertNone(100, (hour) => (hour < 100 ? 110 - hour : 105))
})

test('growth is foretold under a saw-tooth, after a burst, and over weekends', () => {
  const workedBy = (hour: number): number => 120 * Math.floor(hour / 168) + Math.min(hour % 168, 120)
  const shapes: ((hour: number) => number)[] = [
    (hour) => 500 - hour - 3 * (hour % 24),
    (hour) => 500 - hour + (hour < 250 ? 5000 : 0),
    (hour) => 330 - workedBy(hour),
  ]
  for (const shape of shapes) {
    const fullAt = Array.from({ length: 600 }, (_, hour) => shape(hour)).findIndex((headroom) => headroom <= 0)
    for (const [hour, left] of [...forecasts(fullAt - 48, shape).entries()].slice(-120))
      assert.ok(
        left !== null && left < 2 * (fullAt - hour) && left > (fullAt - hour) / 5,
        `${shape}: ${left} at ${hour}`,
      )
  }
})

test('a new backlog is foretold after four hours', () => {
  assert.equal(forecasts(205, (hour) => 30 - Math.max(0, hour - 200)).at(-1), 26)
})

test('the forecast survives restarts, and begins anew after damage or a wrong clock', async (t) => {
  const directory = temporaryFolder(t)
  const path = join(directory, 'private', 'disk-history.json')
  mkdirSync(join(directory, 'private'))
  cpSync(packageFile('test/vectors/disk-1.history'), path)
  const runAt = async (hour: number): Promise<number | null> => {
    const history = await openDiskHistory(directory)
    for (const time of [hour, hour + 0.5]) await history.note(time * HOUR_MS, 30 - time)
    return history.fullInMs()
  }
  for (const hour of [13, 14]) assert.equal(await runAt(hour), (30 - hour) * HOUR_MS)
  assert.equal(await runAt(5), null)
  writeFileSync(path, '{')
  assert.equal(await runAt(15), null)
})
