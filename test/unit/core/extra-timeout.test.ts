/**
 * After it has expelled a server that was only slow, `ref` adds an extra time to its time-outs. These tests send it
 * heartbeats at chosen times, in ms. `sim/patience` has whole clusters that stall.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { DEAD_MS } from '../../../src/core/ref/detector.ts'
import { extraTimeoutMs } from '../../../src/core/ref/extra-timeout.ts'
import type { RefEffect } from '../../../src/core/ref/ref.ts'
import { type Report, readReport, toWireReport } from '../../../src/protocol/replica.ts'
import { beat, fresh, members, rank, run, type Server, settled } from './ref-harness.ts'

// What extra-timeout.ts is expected to use.
const AFTER_FIRST_MISTAKE_MS = 250
const MAX_EXTRA_MS = 3000
const HALF_LIFE_MS = 20_000
const MARGIN_MS = 500

/** When `withExtraTimeout` has sent the last heartbeat of all three servers. */
const START = 3000
/** When the expelled server asks to join again. */
const RETURNS_AT = 1000
/** A server's process is named by its rank and one of these. */
const SAME_PROCESS = 'a'
const RESTARTED_PROCESS = 'b'

const THIRD_IS_SLOW = { silent: [rank(3)], slow: [rank(3)] }
const logged = (effects: RefEffect[]): string[] =>
  effects.flatMap((effect) => (effect.type === 'log' ? [effect.text] : []))

/** Three servers in view 1, and a `ref` with this extra time. `report` sends heartbeats of servers 1 and 2. */
function withExtraTimeout(ms: number) {
  const { ref, servers } = settled()
  ref.extraTimeout = { ms, at: START }
  for (const at of [START / 2, START]) for (const server of servers) beat(ref, at, server)
  const report = (now: number, more: Partial<Report>): void => {
    for (const server of servers.slice(0, 2)) beat(ref, now, server, more)
  }
  return { ref, report }
}

/** Server 3 is expelled from view 1. `askToJoin` sends a heartbeat of a process with its rank. */
function expelThird() {
  const { ref, servers } = settled()
  const record = ref.view!
  for (const server of servers.slice(0, 2)) beat(ref, RETURNS_AT / 2, server, THIRD_IS_SLOW)
  assert.deepEqual(members(ref.view), [1, 2], 'without extra time, at once')
  const askToJoin = (now: number, process: string): RefEffect[] => {
    const server: Server = { ...fresh(3, process), fresh: false, known: 2 }
    return beat(ref, now, server, { record, recorded: 1 })
  }
  return { ref, askToJoin }
}

test('a server that was expelled while alive makes ref wait longer, and the log says so once', () => {
  const { ref, askToJoin } = expelThird()
  assert.deepEqual(logged(askToJoin(RETURNS_AT, SAME_PROCESS)), ['the machine is too slow'])
  assert.equal(extraTimeoutMs(ref, RETURNS_AT), AFTER_FIRST_MISTAKE_MS)
  assert.deepEqual(logged(askToJoin(RETURNS_AT, SAME_PROCESS)), [])
  assert.equal(extraTimeoutMs(ref, RETURNS_AT), AFTER_FIRST_MISTAKE_MS, 'further heartbeats are no further mistakes')
  assert.equal(extraTimeoutMs(ref, RETURNS_AT + HALF_LIFE_MS), AFTER_FIRST_MISTAKE_MS / 2)
  const muchLater = 3 * HALF_LIFE_MS
  const lines = logged(run(ref, muchLater, { type: 'tick' }))
  assert.equal(lines.filter((text) => text === 'the usual time-outs again').length, 1)
  assert.equal(extraTimeoutMs(ref, muchLater), 0)
})

test('a server that was expelled and has started again does not make ref wait longer', () => {
  const { ref, askToJoin } = expelThird()
  const restartedAt = 2 * RETURNS_AT
  assert.deepEqual(logged(askToJoin(restartedAt, RESTARTED_PROCESS)), [])
  assert.equal(extraTimeoutMs(ref, restartedAt), 0)
})

test('further mistakes raise the extra time up to its limit, without further warnings', () => {
  const { ref, askToJoin } = expelThird()
  const overHalfOfLimitMs = 2000
  ref.extraTimeout = { ms: overHalfOfLimitMs, at: RETURNS_AT }
  assert.deepEqual(logged(askToJoin(RETURNS_AT, SAME_PROCESS)), [])
  assert.equal(extraTimeoutMs(ref, RETURNS_AT), MAX_EXTRA_MS)
})

test('a slow member is expelled when the reports have outlasted the extra time', () => {
  const extraMs = 1000
  const { ref, report } = withExtraTimeout(extraMs)
  report(START, THIRD_IS_SLOW)
  report(START + 0.9 * extraMs, THIRD_IS_SLOW)
  assert.deepEqual(members(ref.view), [1, 2, 3])
  report(START + extraMs, THIRD_IS_SLOW)
  assert.deepEqual(members(ref.view), [1, 2])
})

test('a member that is silent, but not merely slow, is expelled at once', () => {
  const { ref, report } = withExtraTimeout(MAX_EXTRA_MS)
  report(START, THIRD_IS_SLOW)
  report(START + 100, { silent: [rank(3)] })
  assert.deepEqual(members(ref.view), [1, 2])
})

test('a member that catches up in time keeps the extra time well above what it needed', () => {
  const neededMs = 800
  const { ref, report } = withExtraTimeout(1000)
  report(START, THIRD_IS_SLOW)
  report(START + neededMs, {})
  assert.equal(extraTimeoutMs(ref, START + neededMs), 2 * neededMs + MARGIN_MS)
})

test('the extra time is added to the time for which heartbeats may be missing', () => {
  const extraMs = 2000
  const { ref, report } = withExtraTimeout(extraMs)
  const deadAt = START + DEAD_MS + extraMs
  for (let now = START + DEAD_MS / 2; now < deadAt; now += DEAD_MS / 2) report(now, {})
  assert.deepEqual(members(ref.view), [1, 2, 3])
  report(deadAt, {})
  assert.deepEqual(members(ref.view), [1, 2])
})

test('a report is refused if its slow members are not among the silent ones, or outnumber them', () => {
  const { report } = settled().ref.servers.values().next().value!.heard
  assert.deepEqual(readReport({ ...toWireReport(report), ...THIRD_IS_SLOW })?.slow, [3])
  for (const slow of [[2], 3, ['3'], null, Array(200_000).fill(3)])
    assert.equal(readReport({ ...toWireReport(report), ...THIRD_IS_SLOW, slow }), null)
})
