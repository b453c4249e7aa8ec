import assert from 'node:assert/strict'
import { test } from 'node:test'
import { createMatcher } from '../../../src/protocol/erasure.ts'
import { hashOf } from '../../../src/protocol/hash.ts'
import { lineageBelow } from '../../../src/protocol/lineage.ts'
import { Payload } from '../../../src/protocol/payload/payload.ts'
import type { Subject } from '../../../src/protocol/storage.ts'
import { CATALOG } from '../../../src/services/logs.ts'
import { encodeQueues, readQueues } from '../../../src/services/queues/snapshot.ts'
import { digestOf } from '../../../src/services/queues/steps/digest.ts'
import { createBench } from './harness.ts'
import { createLinkedBench } from './linked-state.ts'
import { applyFixture, readFixture } from './stored.ts'

const STORED = readFixture('links-level-12.bin')

test('the stored lines of level 12 give the stored state', () => {
  const { state } = applyFixture(createBench({ ready: 8, tail: 100, load: 2 }, 12), 'links-level-12.jsonl')
  assert.deepEqual(Buffer.concat(encodeQueues(state.queues)), STORED)
})

test('a workflow goes on from the stored state of level 12', () => {
  const { state, call, parent, steps, add } = createLinkedBench()
  state.queues = readQueues([STORED])
  assert.deepEqual(Buffer.concat(encodeQueues(state.queues)), STORED)
  const ended = ['done', 'dead', 'dropped', 'erased'].map((state, i) => ({ n: steps[i + 1], state }))
  assert.deepEqual(call('step:wait', parent).ended, ended)
  assert.deepEqual(add(parent, 'adopted', 'done').ns, steps.slice(0, 2))
  const taken = [1, 2].map(() => call('queue.take', { queue: 'steps', max: 100 }).jobs.length)
  assert.deepEqual(taken, [8, 1], 'the steps of the finished parent and of the open one, but not of the dropped one')
})

test("a step's line has no effect if its parent is dropped while it is under way", () => {
  const { call, apply, lines, parent, add } = createLinkedBench()
  add(parent, 'first')
  const { clock, origin, seq, id, time, ...body } = JSON.parse(lines.at(-1)!)
  assert.equal(apply('publications', body), 'already_exists')
  call('queue.drop', { queue: 'parents', jobs: [parent.n] })
  assert.equal(apply('publications', { ...body, dedupe: 'second' }), 'lease_lost')
})

test('the state forgets the name of an erased channel of steps', () => {
  const { call, state } = createLinkedBench()
  call('(erase)', { kind: 'channel', channel: 'steps' })
  assert.doesNotMatch(`${Buffer.concat(encodeQueues(state.queues))}`, /"steps"/)
})

test('digests tell values apart, but not spellings', () => {
  const digest = (text: string) => digestOf(new Payload(text))
  assert.equal(digest('{"a":1.0,"b":[{"y":1,"x":2}]}'), digest('{"b":[{"x":2,"y":1}],"a":1}'))
  const texts = [
    '1',
    '"1"',
    '[1]',
    '[1,2]',
    '[2,1]',
    '[[1],2]',
    '{}',
    '[]',
    'null',
    '{"__proto__":1}',
    '{"$bin":"AQ=="}',
  ]
  texts.push('9007199254740992', '9007199254740993', '0.30000000000000004', '0.3', '"\\u00001234567890123456"')
  assert.equal(new Set(texts.map(digest)).size, texts.length)
})

test("an erasure reaches a step through any ancestor, but a stranger's does not", () => {
  const root = lineageBelow({ n: 10, channel: 'orders', key: hashOf('k'), user: 'ana', lineage: '' })
  const lineage = lineageBelow({ n: 20, channel: 'bills', key: 0, user: '', lineage: root })
  const reaches = (subject: Subject, more = {}) =>
    createMatcher(CATALOG, [{ n: 99, time: 0, kind: subject.kind, subject, upTo: 0, ...more }])('publications', 30, {
      users: [],
      channel: 'mails',
      lineage,
    }) !== undefined
  assert.deepEqual(
    [1, 10, 20].map((message) => reaches({ kind: 'message', message })),
    [false, true, true],
  )
  assert.deepEqual(
    ['orders', 'bills'].map((channel) => reaches({ kind: 'key', channel, key: 'k' })),
    [true, false],
  )
  assert.deepEqual(
    [{}, { byUser: true }].map((by) => reaches({ kind: 'channel', channel: 'bills' }, by)),
    [true, false],
  )
  const byOwner = (since: number) => reaches({ kind: 'user', user: 'ana', own: { from: 1, since } }, { byUser: true })
  assert.deepEqual([5, 15].map(byOwner), [true, false])
})
