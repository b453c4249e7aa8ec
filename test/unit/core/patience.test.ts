/** When `ref` waits longer than usual for a silent member. `sim/patience` has whole clusters that stall. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { extraTimeoutMs } from '../../../src/core/ref/extra-timeout.ts'
import type { RefEffect } from '../../../src/core/ref/ref.ts'
import { type Report, readReport, toWireReport } from '../../../src/protocol/replica.ts'
import { beat, fresh, members, rank, run, type Server, settled } from './ref-harness.ts'

const SLOW = { silent: [rank(3)], slow: [rank(3)] }
const logged = (effects: RefEffect[]): string[] => effects.flatMap((one) => (one.type === 'log' ? [one.text] : []))

/** Three servers in view 1, and a `ref` with this much patience. */
function patient(ms: number) {
  const { ref, servers } = settled()
  ref.extraTimeout = { ms, at: 3000 }
  for (const at of [1500, 3000]) for (const server of servers) beat(ref, at, server)
  const report = (now: number, more: Partial<Report>): void => {
    for (const server of servers.slice(0, 2)) beat(ref, now, server, more)
  }
  return { ref, report }
}

/** Server 3 is left out of view 1. @returns sends a heartbeat of a process with its rank, which asks to join */
function leaveOut() {
  const { ref, servers } = settled()
  const record = ref.view!
  for (const server of servers.slice(0, 2)) beat(ref, 500, server, SLOW)
  assert.deepEqual(members(ref.view), [1, 2], 'without patience, at once')
  const ask = (now: number, run: string): RefEffect[] => {
    const server: Server = { ...fresh(3, run), fresh: false, known: 2 }
    return beat(ref, now, server, { record, recorded: 1 })
  }
  return { ref, ask }
}

test('a server that was left out while alive makes ref patient, and the log says so once', () => {
  const { ref, ask } = leaveOut()
  assert.deepEqual(logged(ask(1000, 'a')), ['the machine is too slow'])
  assert.equal(extraTimeoutMs(ref, 1000), 250)
  assert.deepEqual(logged(ask(1000, 'a')), [])
  assert.equal(extraTimeoutMs(ref, 1000), 250, 'its further heartbeats are no further mistakes')
  assert.equal(extraTimeoutMs(ref, 21_000), 125)
  const later = logged(run(ref, 60_000, { type: 'tick' }))
  assert.equal(later.filter((text) => text === 'the usual time-outs again').length, 1)
  assert.equal(extraTimeoutMs(ref, 60_000), 0)
})

test('a server that was left out and has started again does not make ref patient', () => {
  const { ref, ask } = leaveOut()
  assert.deepEqual(logged(ask(2000, 'b')), [])
  assert.equal(extraTimeoutMs(ref, 2000), 0)
})

test('further mistakes raise the patience up to its limit, without further warnings', () => {
  const { ref, ask } = leaveOut()
  ref.extraTimeout = { ms: 2000, at: 1000 }
  assert.deepEqual(logged(ask(1000, 'a')), [])
  assert.equal(extraTimeoutMs(ref, 1000), 3000)
})

test('a slow member is left out when the reports have outlasted the patience', () => {
  const { ref, report } = patient(1000)
  report(3000, SLOW)
  report(3900, SLOW)
  assert.deepEqual(members(ref.view), [1, 2, 3])
  report(4000, SLOW)
  assert.deepEqual(members(ref.view), [1, 2])
})

test('a member that is silent, but not merely slow, is left out at once', () => {
  const { ref, report } = patient(3000)
  report(3000, SLOW)
  report(3100, { silent: [rank(3)] })
  assert.deepEqual(members(ref.view), [1, 2])
})

test('a member that catches up in time keeps the patience well above what it needed', () => {
  const { ref, report } = patient(1000)
  report(3000, SLOW)
  report(3800, {})
  assert.equal(extraTimeoutMs(ref, 3800), 2100)
})

test('the patience is added to the time for which heartbeats may be missing', () => {
  const { ref, report } = patient(2000)
  for (const now of [4500, 6000, 7500]) report(now, {})
  assert.deepEqual(members(ref.view), [1, 2, 3])
  report(8000, {})
  assert.deepEqual(members(ref.view), [1, 2])
})

test('a report is refused if its slow members are not among the silent ones, or outnumber them', () => {
  const { report } = settled().ref.servers.values().next().value!.heard
  assert.deepEqual(readReport({ ...toWireReport(report), ...SLOW })?.slow, [3])
  for (const slow of [[2], 3, ['3'], null, Array(200_000).fill(3)])
    assert.equal(readReport({ ...toWireReport(report), ...SLOW, slow }), null)
})
