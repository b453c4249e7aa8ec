/** The words in which the log, `top` and `doctor` tell of listeners. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { judgeListeners } from '../../../src/cli/commands/doctor/listeners.ts'
import { describeListeners } from '../../../src/cli/commands/status/listeners.ts'
import { describeSummary } from '../../../src/cli/commands/top/view.ts'
import { type Sample, summarise } from '../../../src/console/operate/summary.ts'
import { LogFormatter } from '../../../src/platform/logger/formatter.ts'
import type { LogRecord } from '../../../src/platform/logger/phrases.ts'
import type { Readings } from '../../../src/platform/metrics/measure.ts'

const RECORDS: LogRecord[] = [
  { msg: 'taking AMQP clients', url: 'amqp://a:5672' },
  { msg: 'the listener stands by', active: 'b:5672', address: 'b:5672' },
  { msg: 'passing on AMQP clients', connections: 1 },
  { msg: 'the listener is active', term: 9, queues: 1 },
  { msg: 'served AMQP clients', opened: 2, closed: 1, published: 1200, delivered: 7, acked: 0, connections: 1 },
  { msg: 'the term has ended', term: 9, why: 'another listener has taken over' },
]

function tell(who: string | null): string[] {
  const formatter = new LogFormatter()
  const told = RECORDS.flatMap((record, index) =>
    formatter.format({ level: 30, time: index * 60_000, ...record }, who, 80),
  )
  return told.map(({ text }) => text)
}

test("a listener's own log has its routine work, and the common log only its standing", () => {
  const own = tell(null)
  assert.deepEqual(own, [
    'listening for AMQP clients at amqp://a:5672',
    'this listener stands by, and passes its clients on to b:5672',
    'passing on 1 connection',
    'this listener is active in term 9, with 1 queue',
    'connections: 2 opened, 1 closed; 1 is open',
    'messages: 1,200 published, 7 delivered',
    'term 9 has ended: another listener has taken over',
  ])
  assert.deepEqual(tell('listener'), [own[1], own[3], own[6]])
})

test('top says which listener is active, which stands by, and which is in trouble', () => {
  const sample = (second: number): Sample => {
    const active: Readings = { listener_active: 1, listener_messages_total: { published: 50_000 * second } }
    const all: Readings[] = [{ ...active, listener_blocked_publishers: 1 }, { listener_active: 0 }, { ready: 0 }]
    return {
      at: second * 1000,
      processes: all.map((readings, index) => ({
        name: `listener-${index + 1}`,
        role: 'listener',
        state: 'ready',
        readings: { up: 1, ready: 1, uptime_seconds: second, ...readings },
      })),
    }
  }
  const lines = describeSummary(summarise([sample(1), sample(2)], 0))
  assert.deepEqual(
    lines.filter((line) => /listener-\d \w/.test(line)),
    [
      '! listener-1 lets publishers wait',
      '! listener-3 takes no new clients',
      'listener-1 is active: 50,000 published/s, 0 delivered/s, 0 acked/s',
      'listener-2 stands by',
    ],
  )
})

test("status has no line without a listener, and a listener's name cannot forge one", () => {
  assert.deepEqual(describeListeners(), [])
  assert.deepEqual(describeListeners([{ name: 'a\nb', address: 'a:1', state: 'active' }]), [
    'listener: a\\nb at a:1 is active',
  ])
})

test('doctor judges a certificate by the time that it has left', () => {
  const inDays = (days: number) => ({ until: Date.now() + days * 86_400_000 })
  const states = [inDays(15), inDays(13), { problem: 'LISTENER_CERT_FILE: a.pem is empty' }].map(
    (certificate) => judgeListeners([{ name: 'a', address: 'a:1', state: 'standby', certificate }])[1]!.state,
  )
  assert.deepEqual(states, ['ok', 'warning', 'wrong'])
})
