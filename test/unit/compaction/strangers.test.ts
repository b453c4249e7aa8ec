/** K13: without the cluster's key, nobody removes the lines of others, shortens their time, or delays an erasure. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { LEVELS } from '../../../src/protocol/levels.ts'
import { STORAGE_LIMITS } from '../../../src/protocol/storage.ts'
import { ownLinesOf } from '../../../src/services/claims.ts'
import { createScheduler, nextTask } from '../../../src/store/compaction/scheduler.ts'
import { createBench } from '../queues/harness.ts'
import { History, HOUR } from './history.ts'

/** @param meanwhile runs while some servers do not know the password yet */
function claim(add: (log: string, body: Record<string, unknown>) => unknown, user: string, meanwhile = () => {}): void {
  add('logins', { user, claim: true })
  add('passwords', { user, hash: 'secret-hash', replaces: null })
  meanwhile()
  add('passwords', { user, hash: 'secret-hash', replaces: 'secret-hash' })
}

function begin(level?: number) {
  const history = new History(level)
  const add = history.add.bind(history)
  const queue = (op: string, fields = {}) => add('queues', { op, queue: 'jobs', now: history.time, ...fields })
  add('channels', { channel: 'jobs' })
  queue('set', { from: 'last' })
  const finish = (jobs: number[]): number => {
    const lease = queue('take', { worker: 'w', max: jobs.length, until: history.time + 1000 })
    return queue('finish', { lease, done: jobs.map((n) => ({ n, result: 'paid' })) })
  }
  const eraseOwn = (user: string) =>
    history.event('erase', { kind: 'user', user, own: ownLinesOf(history.state, user) })
  const hasResult = (line: number) => history.stored('queues').includes(line)
  return { history, add, finish, eraseOwn, hasResult, kept: () => history.state.storage.receipts.at(-1)!.kept }
}

test('whoever claims a name that is in use erases only what was written with the password', () => {
  const { history, add, eraseOwn, kept } = begin()
  add('logins', { user: 'shop' })
  add('profiles', { user: 'shop', about: 'since 1990' })
  const jobs = history.publish('jobs', 2, 'shop')
  const direct = [add('messages', { src: 'rita', dst: 'shop', message: 'before' })]
  claim(add, 'shop', () => jobs.push(...history.publish('jobs', 1, 'shop')))
  direct.push(add('messages', { src: 'rita', dst: 'shop', message: 'after' }))
  add('messages', { src: 'shop', dst: 'rita', message: 'secret' })
  add('publications', { user: 'shop', channel: 'jobs', message: 'secret' })
  add('plays', { user: 'shop', track: 'a' })
  add('playlists', { operation: 'create', user: 'shop', name: 'secret' })
  eraseOwn('shop')
  assert.deepEqual(history.cut().withheld, direct.slice(1))
  assert.deepEqual(
    [history.stored('publications'), history.stored('messages'), history.traces('secret')],
    [jobs, direct, []],
  )
  const { users, passwords, profiles } = history.state
  assert.deepEqual(
    [users.has('shop'), passwords.has('shop'), profiles.get('shop')?.about, kept()],
    [true, false, 'since 1990', 7],
  )
  assert.deepEqual(history.cut().withheld, direct.slice(1))

  history.event('erase', { kind: 'user', user: 'shop' })
  assert.deepEqual([history.cut().withheld, history.traces('shop')], [[], []])
})

test('a user who has had a password from the first login on leaves no trace', () => {
  const { history, add, finish, eraseOwn, kept } = begin()
  claim(add, 'maria')
  add('profiles', { user: 'maria', about: 'secret' })
  finish(history.publish('jobs', 2, 'maria'))
  add('passwords', { user: 'maria', hash: 'secret-too', replaces: 'secret-hash' })
  eraseOwn('maria')
  history.cut()
  assert.deepEqual([['maria', 'secret', 'paid'].flatMap(history.traces), kept()], [[], 0])
})

test("a user's erasure takes the user's own result out of a shared line", () => {
  const { history, add, finish, eraseOwn, kept } = begin()
  claim(add, 'maria')
  const [own, other] = [...history.publish('jobs', 1, 'maria'), ...history.publish('jobs', 1, 'shop')]
  finish([own!, other!])
  eraseOwn('maria')
  const { shared } = history.cut()
  const results = [own, other].map((n) => history.traces(`{"n":${n},"result"`).length)
  assert.deepEqual([results, kept(), shared], [[0, 1], 0, []])
})

test("an operator's erasure takes only the result that the last release has left of a user's", () => {
  const { history, add, finish, eraseOwn } = begin(LEVELS.removals - 1)
  claim(add, 'maria')
  const jobs = [...history.publish('jobs', 1, 'maria'), ...history.publish('jobs', 1, 'shop')]
  finish(jobs)
  eraseOwn('maria')
  history.cut()
  add('_rules', { level: LEVELS.removals })
  history.event('erase', { kind: 'user', user: 'maria' })
  const { shared } = history.cut()
  assert.deepEqual([jobs.map((n) => history.traces(`{"n":${n},"result"`).length), shared], [[0, 1], []])
})

test("at the last release's level, a shared line outlives a user's erasure, but not the operator's", () => {
  const { history, add, finish, eraseOwn, hasResult, kept } = begin(LEVELS.removals - 1)
  claim(add, 'maria')
  const line = finish([...history.publish('jobs', 1, 'maria'), ...history.publish('jobs', 1, 'shop')])
  eraseOwn('maria')
  history.cut()
  assert.deepEqual([hasResult(line), kept()], [true, 1])
  for (const user of ['rui', 'maria']) {
    history.event('erase', { kind: 'user', user })
    history.cut()
    assert.equal(hasResult(line), user === 'rui')
  }
  assert.deepEqual(history.base!.shared, [])
})

test('the results of expired messages go only if an operator erases a user who has written to their channel', () => {
  const { history, add, finish, eraseOwn, hasResult } = begin()
  const line = finish(history.publish('jobs', 3, 'shop'))
  history.event('keep', { channel: 'jobs', bytes: 300 })
  history.cut()
  for (const user of ['passer-by', 'shop']) {
    claim(add, user)
    eraseOwn(user)
  }
  history.event('erase', { kind: 'user', user: 'rui' })
  history.cut()
  assert.ok(hasResult(line))
  const messages = history.stored('publications').length
  history.event('erase', { kind: 'user', user: 'shop' })
  history.cut()
  assert.ok(!hasResult(line))
  assert.equal(
    history.state.storage.receipts.at(-1)!.lines,
    messages + 1,
    'the result counts, so that erase finds its user',
  )
})

test("a program's retention policy keeps no less than the default, whichever is set first", () => {
  const { call } = createBench()
  const keeps = () => call('queue.set', { queue: 'ledger', keep_ms: 2 * HOUR }).keeps
  assert.deepEqual(keeps(), { ms: 2 * HOUR, bytes: 0, by: 'request' })
  for (const rule of [
    { ms: 3 * HOUR, bytes: 0 },
    { ms: 0, bytes: 0 },
    { ms: 0, bytes: 1000 },
  ]) {
    call('(keep)', { default: true, ...rule })
    assert.deepEqual(keeps(), { ...rule, by: 'default' })
  }
  call('(keep)', { default: true, ms: HOUR })
  assert.equal(keeps().by, 'request')
  call('(keep)', { channel: 'ledger', ms: HOUR })
  assert.deepEqual(keeps(), { ms: HOUR, bytes: 0, by: 'operator' })
})

test('a compaction follows the default in a channel that a stranger has made with a shorter age', () => {
  const { history, add } = begin()
  history.event('keep', { default: true, ms: 10 * HOUR })
  add('queues', { op: 'set', queue: 'x', channel: 'ledger', keep_ms: HOUR, now: history.time })
  add('queues', { op: 'delete', queue: 'x', now: history.time })
  const entries = history.publish('ledger', 2)
  for (const left of [entries, entries, []]) {
    history.cut()
    assert.deepEqual(history.stored('publications'), left)
    history.time += 5 * HOUR
  }
})

test("users can neither use up the operator's erasures nor push out their receipts", () => {
  const { call, apply, cut, state } = createBench()
  const { erasure } = call('(erase)', { kind: 'user', user: 'maria' })
  cut()
  const eraseOwn = (user: string) => {
    claim(apply, user)
    return call('account.erase', { user, token: 'checked' })
  }
  for (let i = 0; i < STORAGE_LIMITS.openErasures; i++) assert.equal(eraseOwn(`nobody-${i}`).status, 'OK')
  assert.equal(eraseOwn('one-more').code, 'unavailable')
  assert.equal(call('(erase)', { kind: 'user', user: 'rui' }).status, 'OK')
  cut()
  eraseOwn('the-last')
  assert.equal(apply('cuts', { op: 'erase', ...state.storage.open[0]!.subject }), 'unauthorised', 'a second one')
  cut()
  assert.equal(call('erasure', { erasure }).state, 'cleaning')
  assert.equal(state.storage.receipts.length, STORAGE_LIMITS.receipts + 2)
})

test("a user's erasure does not join an operator's that needs several compactions", () => {
  const { history, add, eraseOwn } = begin()
  history.publish('jobs', 1, 'maria')
  history.publish('jobs', 20)
  history.event('erase', { kind: 'user', user: 'maria' })
  assert.ok(!history.cut({ room: 600 }).isErased)
  claim(add, 'nobody')
  const erasure = eraseOwn('nobody')
  const scheduler = createScheduler()
  const [, task] = [0, 1000].map((now) => nextTask(scheduler, history.schedulerInputs(now)))
  assert.ok(task?.type === 'event' && task.body.op === 'cut' && Number(task.body.known) < erasure)
})

test('the size of the default removes no message that is younger than a program has asked for', () => {
  const { history, add } = begin()
  history.event('keep', { default: true, bytes: 200 })
  add('queues', { op: 'set', queue: 'x', channel: 'ledger', keep_ms: HOUR, now: history.time })
  add('queues', { op: 'delete', queue: 'x', now: history.time })
  const entries = history.publish('ledger', 5)
  assert.deepEqual([history.cut().next, history.stored('publications')], ['aging', entries])
  history.time += HOUR
  history.cut()
  assert.deepEqual(history.stored('publications'), entries.slice(-1))
})
