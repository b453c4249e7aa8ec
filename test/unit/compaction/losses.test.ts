/** Compactions that give up damaged bytes (K28 to K32), and what they store. */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { test } from 'node:test'
import { positionAt, spans } from '../../../src/core/records/lines.ts'
import { packageFile } from '../../../src/platform/base/installation.ts'
import type { ByteRange } from '../../../src/protocol/losses.ts'
import { isDamaged } from '../../../src/services/queues/damage.ts'
import { encodeStorage, readStorage } from '../../../src/services/storage/snapshot.ts'
import { archivedOf, encodeManifest, readManifest } from '../../../src/store/compaction/manifest.ts'
import { createScheduler, nextTask, type SchedulerInputs } from '../../../src/store/compaction/scheduler.ts'
import { PACES } from '../../../src/store/compaction/timing.ts'
import { History } from './history.ts'

const fixture = (name: string): Buffer => readFileSync(packageFile(`test/vectors/${name}`))

/** A history whose messages are the jobs of the queue `mail`, and are all in one segment. */
function archived(level?: number) {
  const history = new History(level)
  history.add('channels', { channel: 'mail' })
  history.add('queues', { op: 'set', queue: 'mail', from: 'last', now: history.time })
  const jobs = history.publish('mail', 12, 'maria')
  history.event('erase', { kind: 'message', message: history.publish('mail', 1)[0] })
  history.cut({ piece: 1 << 20 })
  const path = `archive/${archivedOf(history.base, 'publications').pieces[0]!.name}`
  return { history, jobs, path, bytes: history.files.get(path)! }
}

function giveUp({ history, path, bytes }: ReturnType<typeof archived>, ranges: ByteRange[]) {
  for (const [from, to] of ranges) bytes.fill(0, from, to)
  return history.cut({ lost: [{ path, ranges }] })
}

test('exactly the lines with a byte in the lost ranges go, wherever those begin and end', () => {
  const lines = [...spans(archived().bytes)]
  const [start, end, length] = [lines[3]![0], lines[5]![1], lines.at(-1)![1]]
  const cases: ByteRange[][] = [
    [[0, 1]],
    [[0, length]],
    [[length - 1, length]],
    [[start, end]],
    [[start - 1, end + 1]],
    [[start + 1, end - 1]],
    [
      [start + 5, start + 10],
      [start + 20, start + 30],
    ],
    [
      [start + 5, start + 10],
      [lines[4]![0] + 5, lines[4]![0] + 10],
    ],
    [
      [5, 10],
      [end + 5, end + 10],
    ],
  ]
  for (const ranges of cases) {
    const made = archived()
    const hit = lines.filter(([first, last]) => ranges.some(([from, to]) => first < to && from < last))
    const lost = hit.map(([first]) => positionAt(made.bytes, first))
    const { gaps } = giveUp(made, ranges).loss!
    assert.deepEqual(
      made.history.stored('publications'),
      made.jobs.filter((n) => !lost.includes(n)),
      `${ranges}`,
    )
    assert.deepEqual(
      made.jobs.filter((n) => gaps.some(({ first, last }) => first <= n && n <= last)),
      lost,
    )
  }
})

test('the erasure of a user also removes the results of jobs whose lines can no longer name their user', () => {
  const made = archived()
  const { history, jobs } = made
  const lease = history.add('queues', { op: 'take', queue: 'mail', now: history.time, max: 1, lease_ms: 1000 })
  history.add('queues', {
    op: 'finish',
    queue: 'mail',
    now: history.time,
    lease,
    done: [{ n: jobs[0], result: 'secret' }],
  })
  giveUp(made, [[0, 10]])
  assert.equal(history.traces('secret').length, 1)
  history.event('erase', { kind: 'user', user: 'maria' })
  history.cut()
  assert.deepEqual(history.traces('secret'), [])
})

for (const subject of [
  { kind: 'channel', channel: 'mail' },
  { kind: 'user', user: 'maria' },
])
  test(`the erasure of a ${subject.kind} finds its results in a deleted queue whose first line is lost, and no others`, () => {
    const history = new History()
    const finish = (queue: string, n: number, result: string): void => {
      const lease = history.add('queues', { op: 'take', queue, now: history.time, max: 1 })
      history.add('queues', { op: 'finish', queue, now: history.time, lease, done: [{ n, result }] })
    }
    for (const channel of ['mail', 'other']) history.add('channels', { channel })
    history.add('queues', { op: 'set', queue: 'audit', channel: 'mail', from: 'last', now: history.time })
    history.add('queues', { op: 'set', queue: 'other', from: 'last', now: history.time })
    finish('audit', history.publish('mail', 1, 'maria')[0]!, 'secret')
    finish('other', history.publish('other', 1)[0]!, 'unrelated')
    finish('other', history.publish('other', 1, 'rui')[0]!, 'foreign')
    for (const queue of ['audit', 'other']) history.add('queues', { op: 'delete', queue, now: history.time })
    history.cut({ lost: [{ path: 'queues.jsonl', ranges: [[0, 10]] }] })
    assert.equal(history.traces('secret').length, 1)
    history.event('erase', subject)
    history.cut()
    assert.deepEqual(history.traces('secret'), [])
    for (const result of ['unrelated', 'foreign']) assert.equal(history.traces(result).length, 1)
  })

test('a result goes with any erasure if neither its queue nor its message can tell whose it is', () => {
  const history = new History()
  for (const channel of ['mail', 'other']) history.add('channels', { channel })
  history.add('queues', { op: 'set', queue: 'audit', channel: 'mail', from: 'last', now: history.time })
  const [n] = history.publish('mail', 1, 'maria')
  const lease = history.add('queues', { op: 'take', queue: 'audit', now: history.time, max: 1 })
  history.add('queues', { op: 'finish', queue: 'audit', now: history.time, lease, done: [{ n, result: 'secret' }] })
  history.add('queues', { op: 'delete', queue: 'audit', now: history.time })
  history.cut({ lost: ['publications.jsonl', 'queues.jsonl'].map((path) => ({ path, ranges: [[0, 10]] })) })
  assert.equal(history.traces('secret').length, 1)
  history.event('erase', { kind: 'channel', channel: 'mail' })
  history.cut()
  assert.deepEqual(history.traces('secret'), [])
})

test('a server proposes a loss only after it has waited, and while all servers run', () => {
  const proposes = (waitedMs: number, more: Partial<SchedulerInputs> = {}): boolean => {
    const history = new History()
    const scheduler = createScheduler()
    const inputs = { lacking: [{ path: 'publications.jsonl', ranges: [[0, 10] as ByteRange], since: 0 }], ...more }
    nextTask(scheduler, history.schedulerInputs(0, inputs))
    const task = nextTask(scheduler, history.schedulerInputs(waitedMs, inputs))
    return task?.type === 'event' && task.body.lost !== undefined
  }
  assert.ok(proposes(PACES.givingUp))
  assert.ok(!proposes(PACES.givingUp - 1))
  assert.ok(proposes(2 * PACES.givingUp, { ranks: [1, 2, 3], live: [1, 2, 3] }))
  assert.ok(!proposes(2 * PACES.givingUp - 1, { ranks: [1, 2, 3], live: [1, 2, 3] }))
  assert.ok(!proposes(100 * PACES.givingUp, { ranks: [1, 2, 3], live: [1, 2] }))
})

test('the stored forms of a loss are read as they were written', () => {
  const gaps = [{ log: 'publications', first: 3, last: 3 }]
  const manifest = readManifest(fixture('manifest-level-18.bin'))
  assert.deepEqual(manifest.loss?.gaps, gaps)
  assert.deepEqual(encodeManifest(manifest), fixture('manifest-level-18.bin'))
  const storage = readStorage(fixture('losses-level-18.bin'))
  assert.deepEqual(storage.losses, [{ n: 20, time: 1_800_000_000_000, gaps, isAcknowledged: true }])
  assert.deepEqual(Buffer.concat(encodeStorage(storage)), fixture('losses-level-18.bin'))

  const { history } = archived()
  for (const text of fixture('losses-level-18.jsonl').toString().trimEnd().split('\n')) {
    const { log, body } = JSON.parse(text)
    history.add(log, body)
  }
  assert.deepEqual(history.state.storage.losses, storage.losses)
  const damaged = [...history.state.queues.byName.get('mail')!.jobs.values()].filter(isDamaged)
  assert.deepEqual(
    damaged.map(({ n }) => n),
    [3],
  )
})
