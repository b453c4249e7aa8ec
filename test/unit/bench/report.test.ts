/** How the benchmark summarises its rounds, and how it reports an invalid command line. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { OUTAGE_LIMIT_MS } from '../../../bench/failover.ts'
import { readOptions } from '../../../bench/options.ts'
import { describe, rowsOf, withBase } from '../../../bench/report.ts'
import { WORKS } from '../../../bench/works.ts'

const SETTING = { servers: 3, history: 0, bytes: 100 }
const samples = (...values: number[]) => values.map((value) => ({ value }))

test('a ratio above 1 means that the first system is better, for rates and for times', () => {
  const rates = rowsOf('publish', WORKS.publish!, SETTING, ['a', 'b'], [samples(300, 100, 200), samples(100, 100, 100)])
  assert.deepEqual(rates[0]!.value, { median: 200, low: 100, high: 300 })
  assert.deepEqual([rates[0]!.unit, rates[0]!.ratio], ['per second', undefined])
  assert.deepEqual(rates[1]!.ratio, { median: 2, low: 1, high: 3 })
  const times = rowsOf('publish-1', WORKS['publish-1']!, SETTING, ['a', 'b'], [samples(1, 3), samples(4, 6)])
  assert.deepEqual([times[1]!.unit, times[1]!.ratio], ['ms', { median: 3, low: 2, high: 4 }])
})

test('an invalid command line is answered with the accepted values', () => {
  assert.deepEqual(readOptions(['--servers', '1,3', '--history', '5,0']).history, [0, 5])
  assert.throws(() => readOptions(['--servers', '0']), /--servers takes whole numbers from 1 to 99, got "0"/)
  assert.throws(() => readOptions(['--rounds', '1,2']), /--rounds takes one number/)
  assert.throws(() => readOptions(['--work', 'publsh']), /there is no work "publsh"; one of publish, /)
  assert.throws(() => readOptions(['--fast']), /--fast/)
})

test('an outage that did not end is reported as such, and is compared with nothing', () => {
  const ended = { value: 80, outage: { firstMs: 80, allMs: 120 } }
  const endless = { value: OUTAGE_LIMIT_MS, outage: { firstMs: null } }
  const rounds = [Array(3).fill(ended), [ended, endless, endless]]
  assert.deepEqual(describe(rowsOf('kill-ref', WORKS['kill-ref']!, SETTING, ['new', 'old'], rounds)).split('\n'), [
    'kill -9 of ref and a server, until a write is confirmed',
    '  new  80.00 ms  (80.00 to 80.00)',
    '       all writes that were under way by then: 120 ms',
    '  old  no answer within 20 s',
    '       2 of 3 tries had no answer',
  ])
})

test('--work failover stands for the four faults', () => {
  assert.deepEqual(readOptions(['--work', 'failover,views']).works, ['kill', 'pause', 'kill-ref', 'pause-ref', 'views'])
})

test('--history takes fractions of a million, and --work backlog stands for its five figures', () => {
  const { history, works } = readOptions(['--history', '0.3', '--work', 'backlog'])
  assert.deepEqual(history, [0.3])
  assert.deepEqual(works, ['backlog-memory', 'backlog-start', 'backlog-recover', 'backlog-drain', 'backlog-urgent'])
  assert.throws(() => readOptions(['--history', '1e3']), /--history takes numbers from 0 to 100, got "1e3"/)
  assert.throws(() => readOptions(['--rounds', '1.5']), /--rounds takes whole numbers/)
})

test('a workload with queues is shown as a multiple of its baseline, but memory as a difference', () => {
  const lastLine = (key: string, own: number[], name: string, base: number[]): string => {
    const [row] = rowsOf(key, WORKS[key]!, SETTING, ['this'], [samples(...own)])
    return describe([withBase(row!, name, samples(...base))])
      .split('\n')
      .at(-1)!
      .trim()
  }
  assert.equal(lastLine('jobs-1', [4, 9, 5], 'publish-1', [2, 3, 1]), 'against publish-1 (2.00 ms): × 3.00')
  assert.equal(lastLine('publish-queue', [90], 'publish', [100]), 'against publish (100 per second): × 0.90')
  assert.equal(lastLine('backlog-memory', [150], 'no queue', [143]), 'against no queue (143 MB): 7 MB more')
  assert.equal(lastLine('backlog-memory', [142.8], 'no queue', [143]), 'against no queue (143 MB): the same')
  assert.equal(lastLine('backlog-urgent', [6], 'an empty queue', [4]), 'against an empty queue (4.00 ms): × 1.50')
  assert.equal(lastLine('idle-schedules', [3], 'idle', [2.5]), 'against idle (2.5 % of a core): 0.5 % of a core more')
  assert.equal(lastLine('backlog-start', [3], 'no queue', [3.5]), 'against no queue (3.5 s): 0.5 s less')
})

test('nodes and separate processes each have their own ratio to a peer', () => {
  const rounds = [samples(300), samples(200), samples(100)]
  const rows = rowsOf('amqp-get', WORKS['amqp-get']!, SETTING, ['nodes', 'this', 'RabbitMQ'], rounds)
  assert.match(describe(rows), /RabbitMQ {2}100 per second .* nodes × 3\.00 .* this × 2\.00 /)
  assert.equal(rowsOf('jobs', WORKS.jobs!, SETTING, ['this', 'RabbitMQ', 'NATS'], rounds)[2]!.separateRatio, undefined)
})

test('--peer chooses some peers, and --peers all', () => {
  assert.deepEqual(readOptions(['--nodes', '--peer', 'RabbitMQ']).peers, ['rabbitmq'])
  assert.deepEqual(readOptions([]).peers, [])
  assert.ok(readOptions(['--peers']).peers.includes('nats'))
  assert.throws(() => readOptions(['--peer', 'rabbit']), /there is no peer "rabbit"; one of rabbitmq, nats, redis, /)
})
