/** Compactions wait for a server that joins, and a switch for a backup. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { createScheduler, endTask, nextTask, type SchedulerInputs } from '../../../src/store/compaction/scheduler.ts'
import { History } from './history.ts'

/** The seconds between compactions while a channel with a limit by size is always too large. */
function pauses(count: number, inputs: Partial<SchedulerInputs>, beforeEach = (_: History) => {}): number[] {
  const history = new History()
  history.event('keep', { default: true, bytes: 1000 })
  history.cut()
  const scheduler = createScheduler()
  let now = 0
  return Array.from({ length: count }, () => {
    const from = now
    beforeEach(history)
    while (nextTask(scheduler, history.schedulerInputs(now, { grown: 8 << 20, ...inputs })) === null) now += 1000
    endTask(scheduler, now, true)
    history.event('clean', { cut: history.cut().cut, ranks: [1] })
    return (now - from) / 1000
  })
}

test('while a server joins, each pause between compactions is twice as long, up to an hour', () => {
  assert.deepEqual(pauses(2, {}), [1, 1])
  assert.deepEqual(pauses(9, { isJoining: true }), [30, 60, 120, 240, 480, 960, 1920, 3600, 3600])
})

test("neither a disk that fills nor an operator's erasure waits for a server that joins", () => {
  assert.deepEqual(pauses(2, { isJoining: true, isFull: true }), [1, 1])
  assert.deepEqual(pauses(2, { isJoining: true, free: 16 << 20 }), [1, 1])
  assert.deepEqual(
    pauses(2, { isJoining: true }, (history) => history.event('erase', { kind: 'user', user: 'ana' })),
    [1, 1],
  )
})

test('users who keep erasing themselves do not keep a server from joining', () => {
  const erase = (history: History) => {
    const from = history.add('logins', { user: 'ana', claim: true })
    const since = history.add('passwords', { user: 'ana', hash: 'h', replaces: null })
    history.event('erase', { kind: 'user', user: 'ana', own: { from, since } })
  }
  assert.deepEqual(pauses(9, { isJoining: true }, erase), [1, 2, 4, 8, 16, 32, 64, 120, 120])
})

/** Whether a server that has built the agreed compaction switches to it while a backup reads its files. */
function switches(inputs: Partial<SchedulerInputs>, before = (_: History): unknown => null): boolean {
  const history = new History()
  history.event('keep', { default: true, bytes: 1000 })
  const snapshot = { manifest: history.cut(), sha256: 'same' }
  before(history)
  const scheduler = createScheduler()
  scheduler.staged = { manifest: history.cut(), sha256: 'same', isFetched: true }
  return nextTask(scheduler, history.schedulerInputs(0, { snapshot, isBackingUp: true, ...inputs }))?.type === 'switch'
}

test('a switch waits for a backup, unless something waits for the switch', () => {
  assert.equal(switches({}), false)
  const reasons = [
    { isBackingUp: false },
    { isFull: true },
    { grown: 1 << 29 },
    { isBehind: true },
    { isJoining: true },
  ]
  for (const reason of reasons) assert.equal(switches(reason), true, JSON.stringify(reason))
  assert.ok(switches({}, (history) => history.event('erase', { kind: 'user', user: 'ana' })))
  assert.ok(switches({}, (history) => history.event('keep', { default: true, bytes: 500 })))
})
