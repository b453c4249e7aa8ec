/** The checker is fed runs that are right, and every way in which one can be wrong. */
import assert from 'node:assert/strict'
import { Readable } from 'node:stream'
import { test } from 'node:test'
import { LamportChecker, type LamportReport, REQUIRED } from '../../../src/cli/commands/course/lamport/check.ts'
import { readLog } from '../../../src/cli/commands/course/lamport/lamport.ts'
import type { LogRecord } from '../../../src/platform/logger/phrases.ts'

type Line = [process: string, record: LogRecord]

const sent = (process: string, link: string, message: string, clock: number): Line => [
  process,
  { level: 20, pid: 7, link, message, clock, msg: 'sent' },
]
const received = (process: string, link: string, message: string, carried: number, clock: number): Line => [
  process,
  { level: 20, pid: 7, link, message, carried, clock, msg: 'received' },
]

/** One message over every required link, from a process `a` to one `b`. */
const whole: Line[] = REQUIRED.flatMap((link, i) => [
  sent('a', link, `m${i}`, 10 * i + 1),
  received('b', link, `m${i}`, 10 * i + 1, 10 * i + 1),
])

function check(lines: readonly Line[], least = 1): LamportReport {
  const checker = new LamportChecker(least)
  for (const [process, record] of lines) checker.take('', { process, ...record })
  return checker.report()
}
const wrong = (...lines: Line[]): string[] => check([...whole, ...lines]).violations

test('every message of a correct run is checked, whichever line comes first', () => {
  const of = (name: string): Line[] => whole.filter(([process]) => process === name)
  for (const lines of [whole, [...of('a'), ...of('b')], [...of('b'), ...of('a')]]) {
    const report = check(lines)
    assert.deepEqual(report.violations, [])
    assert.equal(report.checked, REQUIRED.length)
    assert.equal(report.processes, 2)
  }
})

test('the check finds a receiver that did not merge the clock', () => {
  const lines = [sent('c', 'server>ref', 'x', 90), received('d', 'server>ref', 'x', 90, 40)]
  assert.deepEqual(wrong(...lines), ['d received server>ref x with clock 90, but its own clock was 40 afterwards'])
})

test('the check finds a sender that did not increment its clock', () => {
  const heard = [received('d', 'tool>ref', 'x', 90, 90), sent('d', 'ref>tool', 'y', 90)]
  assert.deepEqual(wrong(...heard), ['d sent ref>tool y with clock 90, although its clock had been 90'])
  const twice = [sent('d', 'ref>tool', 'y', 91), sent('d', 'ref>tool', 'z', 91)]
  assert.deepEqual(wrong(...twice), ['d sent ref>tool z with clock 91, although its clock had been 91'])
})

test("the check finds a message whose clock differs from its sender's", () => {
  const lines = [sent('c', 'server>broker', 'x', 90), received('d', 'server>broker', 'x', 80, 95)]
  assert.deepEqual(wrong(...lines), ['d received server>broker x with clock 80, but it was sent with clock 90'])
})

test('the check finds an internal message that no process sent', () => {
  assert.deepEqual(wrong(received('d', 'broker>server', 'x', 80, 95)), [
    'd received broker>server x with clock 80, but no process in these logs sent it',
  ])
})

test('the check finds a record without a clock, and ignores text that no process logged', () => {
  assert.deepEqual(wrong(['d', { level: 30, pid: 7, msg: 'ready' }]), ['d wrote 1 records without a clock'])
  assert.deepEqual(wrong(['d', { level: 40, msg: 'Warning: what Node says' }], ['d', { level: 20, pid: 7 }]), [])
})

test("a node's own records need no clock, because only its roles have one", () => {
  assert.deepEqual(wrong(['d', { level: 30, pid: 7, role: 'node', msg: 'stopping' }]), [])
})

test('the check fails if it had too little to examine', () => {
  assert.equal(check([]).violations.length, REQUIRED.length)
  for (const link of REQUIRED) {
    const without = whole.filter(([, record]) => record.link !== link)
    assert.deepEqual(check(without).violations, [`${link}: only 0 messages were checked, at least 1 are required`])
  }
  assert.equal(check(whole, 2).violations.length, REQUIRED.length)
})

test('messages of external peers are checked on our side, and a clock too far ahead is ignored', () => {
  const far = 2 ** 30
  const report = check([
    ...whole,
    received('d', 'client>broker', 'x', 80, 95),
    received('d', 'client>broker', 'y', far, 95),
    sent('d', 'broker>client', 'z', 96),
  ])
  assert.deepEqual(report.violations, [])
  const links = new Map(report.links.map((one) => [one.link, one]))
  assert.equal(links.get('client>broker')!.outside, 2)
  assert.equal(links.get('broker>client')!.lost, 1)
  assert.equal(wrong(received('d', 'client>broker', 'y', 95 + 2 ** 20, 95)).length, 1)
  assert.equal(wrong(sent('c', 'server>ref', 'y', far), received('d', 'server>ref', 'y', far, 95)).length, 1)
})

test('a process that restarts under the same number has a new clock', () => {
  const begins: Line = ['d', { level: 20, pid: 7, run: 'again', clock: 0, msg: 'server begins' }]
  const lines = [sent('d', 'server>tool', 'x', 90), begins, sent('d', 'server>tool', 'y', 1)]
  assert.deepEqual(wrong(...lines), [])
  assert.equal(wrong(...lines.filter((line) => line !== begins)).length, 1)
})

test('logs are read as npm start, docker compose and single processes write them', async () => {
  const records = whole.map(([process, record]) => ({ process, ...record }))
  const texts = {
    start: records.map((record) => JSON.stringify(record)),
    compose: records.map(
      ({ process, ...record }, i) => `${i % 2 ? '' : '\u001b[2K'}${process}-1  | ${JSON.stringify(record)}`,
    ),
  }
  for (const lines of Object.values(texts)) {
    const checker = new LamportChecker(1)
    const input = Readable.from([`${['> npm start', '', '{"broken', ...lines].join('\n')}\n`])
    assert.equal(await readLog(input, '', checker), records.length)
    const report = checker.report()
    assert.deepEqual(report.violations, [])
    assert.equal(report.processes, 2)
  }
})
