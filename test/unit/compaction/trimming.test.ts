/** K33: an erasure takes only its own jobs out of the lines that they share with others. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { LEVELS } from '../../../src/protocol/levels.ts'
import { CATALOG } from '../../../src/services/logs.ts'
import { ownLogs } from '../../../src/store/compaction/build.ts'
import { linesIn } from '../../../src/store/compaction/file-access.ts'
import { survey } from '../../../src/store/compaction/survey.ts'
import { withoutJobs } from '../../../src/store/compaction/trimming.ts'
import { History } from './history.ts'

function begin(level?: number) {
  const history = new History(level)
  const queue = (op: string, fields = {}): number =>
    history.add('queues', { op, queue: 'jobs', now: history.time, ...fields })
  history.add('channels', { channel: 'jobs' })
  queue('set', { from: 'last' })
  const add = (key: string): number => history.add('publications', { user: 'shop', channel: 'jobs', key, payload: 0 })
  const take = (max: number): number => queue('take', { worker: 'w', max, until: history.time + 1000 })
  const finish = (keys: string[]): number => {
    const done = keys.map((key) => ({ n: add(key), result: `result of ${key}.` }))
    return queue('finish', { lease: take(keys.length), done })
  }
  const erase = (key: string): number => history.event('erase', { kind: 'key', channel: 'jobs', key })
  const withResults = (keys: string[]): string[] => keys.filter((key) => history.traces(`result of ${key}.`).length > 0)
  return { history, queue, add, take, finish, erase, withResults }
}

test('the other jobs of a line keep their bytes', () => {
  const lineOf = (body: string): string => `{"n":9,"clock":9,"origin":"server-1@1","seq":9,"id":"a","time":1,${body}}\n`
  const exact = '{"n":2,"result":{"done":[{"n":1}],"id":12345678901234567890,"x":1.0,"é":"]\\"\\u00e9"}}'
  const whole = `"op":"finish","released":[3,4],"diverged":[{"n":3,"error":"secret"}],"done":[{"n":1,"result":"secret"},${exact}]`
  const [line] = linesIn(CATALOG, 'queues', Buffer.from(lineOf(whole)))
  const { blob, fields } = withoutJobs(CATALOG.jobs, line!, new Set([1, 3]))
  assert.equal(blob.toString(), lineOf(`"op":"finish","released":[4],"diverged":[],"done":[${exact}]`))
  assert.deepEqual(fields.released, [4])
})

test('errors and progress of other jobs stay, and a line goes with its last job', () => {
  const { history, queue, add, take, erase } = begin()
  const jobs = { ana: add('ana'), rui: add('rui') }
  const lease = take(2)
  const each = (field: string) => Object.entries(jobs).map(([key, n]) => ({ n, [field]: `${field} of ${key}` }))
  const lines = [queue('extend', { lease, progress: each('value') }), queue('finish', { lease, failed: each('error') })]
  erase('ana')
  history.cut()
  const texts = ['value of ana', 'error of ana', 'value of rui', 'error of rui']
  assert.deepEqual(
    texts.filter((text) => history.traces(text).length > 0),
    ['value of rui', 'error of rui'],
  )
  erase('rui')
  history.cut()
  assert.deepEqual(
    history.stored('queues').filter((n) => lines.includes(n)),
    [],
  )
})

for (const room of [700, 1500, 1 << 30])
  test(`with a room of ${room} bytes, the erased results go and all others stay`, () => {
    const { history, finish, erase, withResults } = begin()
    const others = Array.from({ length: 12 }, (_, index) => `other-${index}`)
    for (const other of others) finish(['ana', other])
    erase('ana')
    let cuts = 1
    while (!history.cut({ room }).isErased) assert.ok(cuts++ < 100)
    assert.equal(cuts > 1, room < 2000)
    assert.deepEqual(withResults(['ana', ...others]), others)
    for (const { bytes, dead, owners } of history.base!.files.queues!.pieces)
      assert.equal(bytes - dead, owners[0]!.bytes)
  })

test('the preview counts the lines of the receipt, and the results that an older release has left without a message', () => {
  const { history, finish, erase, withResults } = begin(LEVELS.removals - 1)
  const keys = ['expired', 'ana', 'rui']
  finish(keys)
  const sizes = history.all.flatMap(({ log, text }) => (log === 'publications' ? text.length : []))
  history.event('keep', { default: true, bytes: sizes[1]! + sizes[2]! })
  history.cut()
  history.add('_rules', { level: LEVELS.removals })
  const { storage, level } = history.state
  const { erasures, unclaimed } = survey(history.access(), {
    catalog: CATALOG,
    own: ownLogs(history.app),
    previous: history.base,
    position: history.all.length,
    level,
    policies: storage.policies,
    calendar: [],
    now: history.time,
    undatedNow: history.time,
    holds: history.app.compactable!.holds(history.state),
    erasures: [{ n: 0, time: 0, kind: 'key', subject: { kind: 'key', channel: 'jobs', key: 'ana' }, upTo: 0 }],
  })
  erase('ana')
  history.cut()
  assert.deepEqual([erasures[0]![1], storage.receipts[0]!.lines], [2, 2])
  assert.deepEqual([withResults(keys), unclaimed], [['rui'], 1])
})

test('an erasure takes the whole line while older servers may build it too, and its receipt says so after the rise', () => {
  const { history, finish, erase, withResults } = begin(LEVELS.removals - 1)
  finish(['ana', 'rui'])
  erase('ana')
  history.cut()
  assert.deepEqual(withResults(['ana', 'rui']), [])
  history.add('_rules', { level: LEVELS.removals })
  erase('eva')
  history.cut()
  assert.deepEqual(
    history.state.storage.receipts.map(({ takesLines }) => takesLines),
    [true, undefined],
  )
})
