import assert from 'node:assert/strict'
import { test } from 'node:test'
import { checkOwnClock, checkServerClock, offsetOfCluster } from '../../../src/cli/commands/doctor/clocks.ts'
import type { ClockStatus } from '../../../src/protocol/clock-status.ts'

const HOUR_MS = 3_600_000
const right: ClockStatus = {
  now: 0,
  rawOffsetMs: 0,
  offsetMs: 0,
  errorMs: 1,
  driftPpm: null,
  slewing: false,
  round: 3,
  coordinator: 1,
  term: 1,
}

test('doctor advises a restart of a server whose time is far ahead', () => {
  assert.deepEqual(checkServerClock(2, { ...right, offsetMs: 3000 }), [])
  const [finding] = checkServerClock(2, { ...right, offsetMs: HOUR_MS })
  assert.match(finding!.found, /^its time is 3600000 ms ahead of the agreed time/)
  assert.match(finding!.next, /^restart this server/)
})

test('doctor gives a large offset in days', () => {
  assert.match(checkOwnClock(-720 * HOUR_MS, [right]).found, /^this machine's clock is 30 days ahead of/)
})

test("doctor does not blame a machine whose clock agrees with that of a server's machine", () => {
  assert.equal(checkOwnClock(3, [right]).state, 'ok')
  const { found, next } = checkOwnClock(HOUR_MS, [{ ...right, offsetMs: HOUR_MS }])
  assert.match(found, /^the cluster's time is 3600000 ms ahead of/)
  assert.match(next, /stop all servers and then start them again/)
  assert.doesNotMatch(next, /NTP/)
  assert.match(checkOwnClock(HOUR_MS, [right]).next, /^if this machine's clock is wrong, set it/)
})

test("doctor does not take one server's wrong clock for the cluster's, even if that server answers first", () => {
  const offsetOf = (...replies: [string, number, number][]) =>
    offsetOfCluster(replies.map(([server, tripMs, offsetMs]) => ({ server, tripMs, offsetMs })))
  assert.equal(offsetOf(['c', 1, HOUR_MS], ['c', 1, HOUR_MS], ['a', 2, 1], ['b', 3, 2], ['b', 900, 400]), 2)
  assert.equal(offsetOf(['a', 1, 0], ['b', 2, -HOUR_MS], ['c', 3, -HOUR_MS]), -HOUR_MS)
})
