/** What a `queue.set` may do to the retention policy of a channel that exists. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { createBench } from './harness.ts'

const HOUR = 3_600_000
const MIB = 1 << 20

function setUp(first: object, level?: number) {
  const bench = createBench({}, level)
  const set = (fields: object) => bench.call('queue.set', { queue: 'q', channel: 'c', ...fields })
  set(first)
  return { ...bench, set, policy: () => bench.state.storage.policies.channels.get('c')! }
}

test('a program lengthens the age and the size of its policy, with the same queue or a new one', () => {
  const { set } = setUp({ keep_ms: HOUR, keep_bytes: MIB })
  assert.deepEqual(set({ keep_ms: 2 * HOUR, keep_bytes: MIB }).keeps, { ms: 2 * HOUR, bytes: MIB, by: 'request' })
  assert.equal(set({ keep_ms: 2 * HOUR, keep_bytes: 2 * MIB }).keeps.bytes, 2 * MIB)
  assert.deepEqual(set({ queue: 'new', keep_ms: 3 * HOUR }).keeps, { ms: 3 * HOUR, bytes: 0, by: 'request' })
})

test('the earlier versions of a program still start, and shorten nothing', () => {
  const { set, policy } = setUp({ keep_ms: HOUR })
  for (let hours = 2; hours <= 50; hours++) set({ keep_ms: hours * HOUR })
  for (const hours of [1, 49, 40]) assert.equal(set({ keep_ms: hours * HOUR, attempts: 7 }).keeps.ms, 50 * HOUR)
  assert.equal(set({ keep_ms: 2 * HOUR }).code, 'bad_request')
  assert.ok(JSON.stringify(policy()).length < 400)
})

test('a request that would keep less changes nothing, and is told the command', () => {
  const { call, set, policy, state } = setUp({ keep_ms: 48 * HOUR, keep_bytes: 4 * MIB })
  for (const [fields, command] of [
    [{ keep_ms: 24 * HOUR }, 'c 1d'],
    [{ keep_ms: 99 * HOUR, keep_bytes: MIB }, 'c 99h --size 1048576B'],
    [{ keep_ms: HOUR + 1, channel: null }, 'c 3600001ms'],
    [{ keep_ms: 99 * HOUR, deletable: true }, 'c 99h'],
  ] as const) {
    const { code, description } = set({ ...fields, attempts: 7 })
    assert.deepEqual([code, description.split('compasso keep ')[1]], ['bad_request', command])
  }
  assert.deepEqual([policy().ms, policy().bytes], [48 * HOUR, 4 * MIB])
  assert.notEqual(state.queues.byName.get('q')!.settings.attempts, 7)
  call('channel', { channel: "-it's" })
  assert.ok(set({ queue: 'new', channel: "-it's", keep_ms: HOUR }).description.endsWith(`keep -- '-it'\\''s' 1h`))
})

test('under a default that guarantees its age, a program cannot lengthen its way to a size that removes younger messages', () => {
  const { call, set } = setUp({ keep_ms: 7 * HOUR, keep_bytes: MIB })
  call('(keep)', { default: true, ms: 30 * HOUR, bytes: 100 * MIB })
  assert.equal(set({ keep_ms: 60 * HOUR, keep_bytes: 100 * MIB }).code, 'bad_request')
  assert.equal(set({ keep_ms: 60 * HOUR, keep_bytes: 2 * MIB }).status, 'OK')
  assert.equal(set({ keep_ms: 60 * HOUR }).status, 'OK')
})

test('a request that is refused for another reason lengthens nothing', () => {
  const { apply, policy, now } = setUp({ keep_ms: HOUR })
  for (const fields of [
    { queue: 'q', serial: true, per_key: 1 },
    { queue: 'new', from: 1000 },
  ])
    assert.equal(apply('queues', { op: 'set', now, channel: 'c', keep_ms: 2 * HOUR, ...fields }), 'bad_request')
  assert.equal(policy().ms, HOUR)
})

test("no program changes an operator's policy, or shares one with the listener", () => {
  const { call, set } = setUp({ keep_ms: HOUR })
  const { term } = call('listener.hold', { name: 'listener' })
  assert.equal(set({ keep_ms: 2 * HOUR, term }).code, 'bad_request')
  set({ queue: 'amqp', channel: 'amqp', keep_ms: HOUR, term })
  assert.equal(set({ queue: 'amqp', channel: 'amqp', keep_ms: 2 * HOUR }).code, 'bad_request')
  call('(keep)', { channel: 'c', ms: HOUR })
  assert.deepEqual(set({ keep_ms: 2 * HOUR }).keeps, { ms: HOUR, bytes: 0, by: 'operator' })
})

test('a policy from an earlier level can be lengthened, and its size counts what it has counted', () => {
  const { call, set, policy, state } = setUp({ keep_ms: HOUR, keep_bytes: MIB }, 16)
  const longer = { keep_ms: 2 * HOUR, keep_bytes: MIB }
  call('(rules)', { level: state.level + 1 })
  call('(rules)', { level: state.level + 1 })
  assert.deepEqual([set(longer).keeps.ms, policy().countsJobs], [2 * HOUR, undefined])
})
