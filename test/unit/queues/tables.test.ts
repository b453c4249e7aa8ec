/**
 * Every entry of the table of settings and of the table of a job's fields reaches the state, and survives packing, a
 * state file and a restore. The tests loop over the tables, so a new entry needs no test of its own for that.
 */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import type { Data } from '../../../src/protocol/envelope.ts'
import { JOB_FIELD_NAMES, type JobField, SENDER_EXTENSIONS } from '../../../src/protocol/job-fields.ts'
import { rangeOf, SETTINGS, type Setting } from '../../../src/protocol/queue-settings.ts'
import type { Job } from '../../../src/services/queues/job.ts'
import { pack } from '../../../src/services/queues/jobs.ts'
import { loadOf, queryOf } from '../../../src/services/queues/load.ts'
import { isPacked } from '../../../src/services/queues/packing/packed-jobs.ts'
import { Table } from '../../../src/services/queues/packing/table.ts'
import { encodeQueues, readQueues } from '../../../src/services/queues/snapshot.ts'
import type { Queue } from '../../../src/services/queues/types.ts'
import { CHECKOUT } from '../../support/clients/python-package.ts'
import { createBench } from './harness.ts'

type Bench = ReturnType<typeof createBench>

const QUEUE = 'q'
const OTHER_CHANNEL = 'reports'
const DAY_MS = 86_400_000

function createBenchWithQueue(...options: Parameters<typeof createBench>): Bench {
  const bench = createBench(...options)
  for (const queue of [OTHER_CHANNEL, QUEUE]) bench.call('queue.set', { queue })
  return bench
}

const queueOf = (bench: Bench): Queue => bench.state.queues.byName.get(QUEUE)!

/** Replaces the queues by what a server would read from their state file. */
function restart({ state }: Bench): void {
  const bytes = Buffer.concat(encodeQueues(state.queues))
  state.queues = readQueues([bytes])
  assert.ok(bytes.equals(Buffer.concat(encodeQueues(state.queues))), 'the restored state has the same bytes')
}

/** Values that a request may give, among them the lowest and the highest. None is empty. */
function samplesOf(setting: Setting): unknown[] {
  switch (setting.kind) {
    case 'switch':
      return [true]
    case 'channel':
      return [OTHER_CHANNEL]
    case 'rate':
      return [{ max: 7, per_ms: 1000 }]
    default:
      return [Math.max(1, rangeOf(setting).least), rangeOf(setting).most]
  }
}

for (const setting of SETTINGS) {
  const { name } = setting

  test(`the setting ${name} is stored, restored and reported, and can be reset`, () => {
    const bench = createBenchWithQueue()
    const set = (value: unknown): void =>
      assert.equal(bench.call('queue.set', { queue: QUEUE, [name]: value }).status, 'OK')
    const reported = (): unknown => bench.call('queues', {}).queues.find((view: Data) => view.queue === QUEUE)[name]
    const initial = 'default' in setting ? setting.default : undefined
    assert.equal(reported(), initial)
    for (const value of samplesOf(setting)) {
      set(value)
      restart(bench)
      assert.deepEqual(reported(), value)
    }
    set('default' in setting ? setting.default : setting.empty)
    assert.equal(reported(), initial)
  })

  if ('since' in setting && setting.since !== undefined)
    test(`the setting ${name} is refused below its level`, () => {
      const bench = createBenchWithQueue({}, setting.since! - 1)
      assert.equal(bench.call('queue.set', { queue: QUEUE, [name]: samplesOf(setting)[0] }).code, 'unavailable')
    })
}

const storedFieldsOf = (job: Job): Data => Object.fromEntries(JOB_FIELD_NAMES.map((field) => [field, job[field]]))

/** The queue sorts its jobs by these fields, so the test gives them in the request, and leaves them alone. */
const SORTED_BY: readonly JobField[] = ['n', 'key', 'due', 'priority']

test('every field of a job survives a state file, packing, and a state file of packed jobs', () => {
  const bench = createBenchWithQueue()
  bench.call('queue.set', { queue: QUEUE, per_key: 1 })
  const add = (key: string): number =>
    bench.call('enqueue', { channel: QUEUE, payload: 1, key, priority: 3, delay_ms: DAY_MS }).n
  // The jobs before and after it have 0 in all the fields that the test sets.
  const numbers = ['before', 'filled', 'after'].map(add)
  const jobs = (): Job[] => numbers.map((n) => queueOf(bench).jobs.get(n)!)
  const filled = jobs()[1]!
  for (const [index, field] of JOB_FIELD_NAMES.entries()) if (!SORTED_BY.includes(field)) filled[field] = 100 + index
  assert.ok(JOB_FIELD_NAMES.every((field) => filled[field] > 0))
  const expected = jobs().map(storedFieldsOf)

  restart(bench)
  assert.deepEqual(jobs().map(storedFieldsOf), expected)
  for (const job of jobs()) pack(bench.state.queues, queueOf(bench), job)
  assert.ok(jobs().every(isPacked))
  assert.deepEqual(jobs().map(storedFieldsOf), expected)
  restart(bench)
  assert.deepEqual(jobs().map(storedFieldsOf), expected)
})

test('a table that is widened for a new field keeps its rows, and does not change an earlier snapshot', () => {
  const table = new Table()
  const numbers = Array.from({ length: 600 }, (_, index) => 2 * index)
  for (const n of numbers) table.add([n, n + 1])
  const snapshot = table.encode()
  const bytes = Buffer.concat(snapshot)
  table.widen(3)
  table.delete([0])
  table.add([301, 302, 7])
  const rows = [...numbers.slice(1).map((n) => [n, n + 1, 0]), [301, 302, 7]]
  assert.deepEqual(
    table.rows([]),
    rows.sort((a, b) => a[0]! - b[0]!),
  )
  assert.ok(bytes.equals(Buffer.concat(snapshot)))
})

/** The fields that a sender gives as a number, and that the queue stores as they are. */
const SENT_NUMBERS = [
  { field: 'due', name: 'due', max: createBench().now + DAY_MS },
  { field: 'priority', name: 'priority', max: 255 },
  ...SENDER_EXTENSIONS,
] as const

for (const { field, name, max } of SENT_NUMBERS) {
  const job = { payload: 1, [name]: max }

  test(`${name} reaches a single job, a job in a list, and a follow-up`, () => {
    const bench = createBenchWithQueue()
    const { call } = bench
    call('enqueue', { channel: QUEUE, ...job })
    call('enqueue', { channel: QUEUE, jobs: [job] })
    const { n } = call('enqueue', { channel: OTHER_CHANNEL, payload: 1 })
    const { lease } = call('queue.take', { queue: OTHER_CHANNEL })
    call('queue.finish', { queue: OTHER_CHANNEL, lease, done: [{ n }], send: [{ channel: QUEUE, ...job }] })
    assert.deepEqual(
      Array.from(queueOf(bench).jobs.values(), (added) => added[field]),
      [max, max, max],
    )
  })

  test(`${name} reaches a job that is loaded from the files`, () => {
    const bench = createBenchWithQueue()
    const { n } = bench.call('enqueue', { channel: QUEUE, ...job })
    const line = { ...JSON.parse(bench.lines.at(-1)!), n, timestamp: bench.now }
    bench.call('queue.set', { queue: 'late', channel: QUEUE })
    const late = bench.state.queues.byName.get('late')!
    assert.equal(late.jobs.get(n), undefined)
    bench.call('(load jobs)', loadOf(late, queryOf(bench.state, late), [line], n))
    assert.equal(late.jobs.get(n)?.[field], max)
  })
}

for (const { name, since } of SENDER_EXTENSIONS)
  test(`${name} is refused below its level`, () => {
    const bench = createBenchWithQueue({}, since - 1)
    assert.equal(bench.call('enqueue', { channel: QUEUE, payload: 1, [name]: 1 }).code, 'unavailable')
  })

const pythonSource = (file: string): string => readFileSync(join(CHECKOUT, 'clients/python/compasso', file), 'utf8')

function pythonMembersOf(className: string): string[] {
  const body = new RegExp(`^class ${className}\\(.*\\n((?: .*\\n|\\n)*)`, 'm').exec(pythonSource('_options.py'))![1]!
  return Array.from(body.matchAll(/^ {4}(\w+):/gm), ([, member]) => member!)
}

test('the Python package takes every setting, and every field that a sender can give', () => {
  const settings = [...SETTINGS.map(({ name }) => name), 'from_', 'keep_ms']
  assert.deepEqual(pythonMembersOf('Settings').sort(), settings.sort())
  for (const { name } of SENT_NUMBERS) assert.ok(pythonMembersOf('CommonOptions').includes(name), name)
})
