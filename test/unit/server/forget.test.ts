/** What an erasure does to users and channels in the state, and to the writes that name them. */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import * as fc from 'fast-check'
import type { Data } from '../../../src/protocol/envelope.ts'
import { STORE_HASH } from '../../../src/protocol/names.ts'
import { CATALOGUE } from '../../../src/services/course/music/tracks.ts'
import { forget } from '../../../src/services/forget.ts'
import { SpeltNames } from '../../../src/services/look-alikes.ts'
import { captureState, stateBytes } from '../../../src/services/snapshot.ts'
import { createBench } from '../queues/harness.ts'

type Bench = ReturnType<typeof createBench>
const track = CATALOGUE[0]!.id

function settle({ call }: Bench, user: string): void {
  const requests: [string, Data][] = [
    ['login', {}],
    [STORE_HASH, { hash: `hash of ${user}`, replaces: null }],
    ['profile.set', { about: `about ${user}` }],
    ['playlist.create', { name: `list of ${user}` }],
    ['play', { track }],
  ]
  for (const [service, data] of requests) assert.equal(call(service, { user, ...data }).code, undefined, service)
}

test('a set without a name is one to which it was never added, and the old set stays as it is', async () => {
  const name = fc.oneof(fc.constantFrom('zé', 'ze\u0301', 'ze', ' ze', 'соcо', 'coco'), fc.string({ minLength: 1 }))
  const setOf = (names: string[]): SpeltNames => {
    const set = new SpeltNames()
    for (const one of names) set.add(one)
    return set
  }
  const shown = ({ lists }: SpeltNames): string => JSON.stringify(lists)
  const names = fc.array(name, { maxLength: 300, size: 'max' })
  await fc.assert(
    fc.property(names, name, names, (first, gone, later) => {
      const all = setOf([...first.slice(0, 9), gone, ...first.slice(9)])
      const before = shown(all)
      const rest = all.without(gone)
      for (const one of later) rest.add(one)
      const expected = setOf([...first.filter((one) => one !== gone), ...later])
      assert.equal(shown(rest), shown(expected))
      for (const one of [gone, ...first]) assert.equal(rest.indexOf(one), expected.indexOf(one))
      assert.equal(shown(all), before)
    }),
    { numRuns: 40 },
  )
})

for (const user of ['quokka', 'Quokkã'])
  test(`a snapshot has nothing of the erased user ${user}, and everything of the others`, () => {
    const [bench, other] = [createBench(), createBench()]
    for (const one of ['ana', user, 'zé']) settle(bench, one)
    for (const one of ['ana', 'zé']) settle(other, one)
    const { state, call } = bench
    const [before, capture, top] = [stateBytes(state), captureState(state), call('top', {})]
    forget(state, { kind: 'user', user }, 0)
    assert.deepEqual(Buffer.concat([...capture.pieces]), before, 'a capture that has begun is of its moment')
    assert.deepEqual(call('top', {}), top)
    const after = stateBytes(state)
    assert.doesNotMatch(after.toString(), /uokk/)
    forget(state, { kind: 'user', user }, 1)
    assert.deepEqual(stateBytes(state), after)
    Object.assign(other.state, { plays: state.plays, passwordChanges: state.passwordChanges })
    // A claim has positions, and those after the erased user's events differ.
    other.state.claims.set('zé', state.claims.get('zé')!)
    assert.deepEqual(after, stateBytes(other.state))
    assert.equal(call('users', { after: user }).code, 'unknown_user')
  })

test('a skeleton stays as long as another name needs it', () => {
  const bench = createBench()
  for (const user of ['bot-1', 'bot-l']) bench.call('login', { user })
  for (const user of ['bot-1', 'bot-l']) bench.call(STORE_HASH, { user, hash: 'h', replaces: null })
  forget(bench.state, { kind: 'user', user: 'bot-1' }, 0)
  assert.equal(bench.state.skeletons.size, 1)
  forget(bench.state, { kind: 'user', user: 'bot-l' }, 0)
  assert.equal(bench.state.skeletons.size, 0)
})

test('an erased channel loses its queues, policy and dedupes, and its name is free after the compaction', () => {
  const { call, state, cut } = createBench()
  for (const queue of ['quokka', 'other']) call('queue.set', { queue, keep_ms: 3_600_000 })
  call('queue.set', { queue: 'second', channel: 'quokka' })
  const add = (channel: string) => call('enqueue', { channel, payload: 1, dedupe: 'once' }).code
  assert.deepEqual([add('other'), add('quokka')], [undefined, undefined])
  call('(erase)', { kind: 'channel', channel: 'quokka' })
  assert.deepEqual([[...state.queues.byName.keys()], state.queues.entries], [['other'], 1])
  assert.equal(call('channels', { after: 'quokka' }).code, 'unknown_channel')
  cut()
  assert.doesNotMatch(stateBytes(state).toString(), /quokka|second/)
  assert.equal(call('queue.set', { queue: 'quokka' }).status, 'OK')
  assert.deepEqual([add('quokka'), add('quokka'), add('other')], [undefined, 'already_exists', 'already_exists'])
})

test('writes that name a closed subject are unavailable until a compaction has taken it up, and no others', () => {
  const { call, state, cut, lines } = createBench()
  for (const user of ['ana', 'eva']) call('login', { user })
  for (const queue of ['jobs', 'gone']) call('queue.set', { queue })
  const { n } = call('enqueue', { channel: 'jobs', payload: 1 })
  const { lease } = call('queue.take', { queue: 'jobs' })
  state.queues.swept = Number.POSITIVE_INFINITY
  call('(erase)', { kind: 'user', user: 'eva' })
  call('(erase)', { kind: 'channel', channel: 'gone' })
  call('(erase)', { kind: 'key', channel: 'jobs', key: 'k' })
  const sending = (one: Data): Data => ({ queue: 'jobs', lease, done: [{ n }], send: [{ payload: 1, ...one }] })
  const closed: [string, Data][] = [
    ['login', { user: 'eva' }],
    ['register_user', { user: 'eva' }],
    ['message', { src: 'ana', dst: 'eva', message: 'hi' }],
    ['message', { from: 'eva', to: 'ana', message: 'hi' }],
    ['play', { user: 'eva', track }],
    ['publish', { user: 'eva', channel: 'jobs', message: 'hi' }],
    ['queue.set', { queue: 'gone' }],
    ['queue.set', { queue: 'reader', channel: 'gone' }],
    ['publish', { user: 'ana', channel: 'gone', message: 'hi' }],
    ['enqueue', { channel: 'jobs', key: 'k', payload: 1 }],
    ['queue.finish', sending({ channel: 'gone' })],
  ]
  const written = lines.length
  const more: [string, Data][] = [
    ['channel', { channel: 'gone' }],
    ['queue.finish', sending({ channel: 'jobs', key: 'k' })],
  ]
  for (const [service, data] of [...closed, ...more])
    assert.match(Object.values(call(service, data)).join(), /^unavailable,.* is being erased/, service)
  assert.equal(lines.length, written)
  assert.equal(call('enqueue', { user: 'ana', channel: 'jobs', key: 'l', payload: 1 }).status, 'OK')
  cut()
  for (const [service, data] of closed) assert.equal(call(service, data).code, undefined, service)
})

test('the compaction removes a user again whom a server that was behind has brought back', () => {
  const { call, apply, state, cut } = createBench()
  call('(erase)', { kind: 'user', user: 'quokka' })
  apply('logins', { user: 'quokka' })
  assert.ok(state.users.has('quokka'))
  cut()
  assert.doesNotMatch(stateBytes(state).toString(), /quokka/)
})
