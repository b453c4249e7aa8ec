/** Which policy a queue gets, and what results. e2e/listener/like-rabbitmq compares that with two real versions. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { parseDefinitions } from '../../../src/amqp/listener/definitions/parse.ts'
import { preview } from '../../../src/amqp/listener/definitions/preview.ts'

const policy = (name: string, definition: object, priority = 0) => ({ name, pattern: '', priority, definition })

/** @returns a classic queue and a quorum queue */
function queuesWith(file: object, given: object = {}) {
  const queues = ['classic', 'quorum'].map((name) => ({ name, arguments: { ...given, 'x-queue-type': name } }))
  const definitions = parseDefinitions({ ...file, queues })
  assert.deepEqual(definitions.problems, [])
  return preview(definitions).queues
}

const argumentsWith = (file: object, given: object) => queuesWith(file, given).map((queue) => queue.arguments)

test('a queue skips a whole policy that has a key for another type, and takes the next', () => {
  const cases: [key: object, version: string | undefined, fits: string[]][] = [
    [{ 'ha-mode': 'all' }, undefined, ['classic']],
    [{ 'queue-mode': 'lazy' }, '4', ['classic']],
    [{ 'delivery-limit': 5 }, undefined, ['quorum']],
    [{ 'delivery-limit': -1 }, '4', ['quorum']],
    [{ 'max-in-memory-length': 0 }, '3.12.6', ['classic', 'quorum']],
    [{ 'max-in-memory-length': 0 }, '3.12', ['quorum']],
    [{ 'target-group-size': 3 }, undefined, ['quorum']],
    [{ 'queue-leader-locator': 'balanced' }, '3.13.7', ['quorum']],
    [{ 'queue-leader-locator': 'balanced' }, '4.0.0', ['classic', 'quorum']],
    [{ 'queue-version': 2 }, undefined, ['classic', 'quorum']],
    [{ 'initial-cluster-size': 3 }, undefined, []],
  ]
  for (const [key, rabbitmq_version, fits] of cases) {
    const policies = [policy('next', { 'max-length': 9 }), policy('first', { ...key, 'max-length': 3 }, 1)]
    for (const { type, arguments: got } of queuesWith({ rabbitmq_version, policies }))
      assert.equal(got['x-max-length'], fits.includes(type) ? 3 : 9, JSON.stringify([key, rabbitmq_version, type]))
  }
})

test('of two policies with one priority the first applies, and the check names the other', () => {
  const [queue] = queuesWith({ policies: [policy('low', {}, -1), policy('b', {}), policy('a', {})] })
  assert.deepEqual([queue!.policy, queue!.ties], ['b', ['a']])
})

test("a policy decides a quorum queue's overflow, and in RabbitMQ 3 its expiry", () => {
  const policies = [policy('p', { overflow: 'reject-publish', expires: 900 })]
  const given = { 'x-overflow': 'drop-head', 'x-expires': 5 }
  const onQuorum = (expires: number) => ({ 'x-overflow': 'reject-publish', 'x-expires': expires })
  assert.deepEqual(argumentsWith({ policies, rabbitmq_version: '3' }, given), [given, onQuorum(900)])
  assert.deepEqual(argumentsWith({ policies, rabbitmq_version: '4.2.5' }, given), [given, onQuorum(5)])
})

test("a quorum queue has reject-publish-dlx only under RabbitMQ 3's rules", () => {
  const kept = { 'x-overflow': 'reject-publish-dlx' }
  const replaced = { 'x-overflow': 'drop-head' }
  assert.deepEqual(argumentsWith({ rabbitmq_version: '3' }, kept), [kept, kept])
  assert.deepEqual(argumentsWith({ rabbitmq_version: '4.2.5' }, kept), [kept, replaced])
  const policies = [policy('p', { overflow: 'reject-publish-dlx' })]
  assert.deepEqual(argumentsWith({ policies, rabbitmq_version: '3' }, {}), [kept, kept])
  assert.deepEqual(argumentsWith({ policies, rabbitmq_version: '4.2.5' }, {}), [kept, replaced])
})

test('an operator policy lowers the numbers of the other policy, and replaces its overflow', () => {
  const policies = [policy('p', { 'max-length': 9, 'message-ttl': 1, overflow: 'drop-head' })]
  const limits = { 'max-length': 3, 'message-ttl': 2, overflow: 'reject-publish' }
  const expected = { 'x-max-length': 3, 'x-message-ttl': 1, 'x-overflow': 'reject-publish' }
  for (const definition of [limits, Object.entries(limits)]) {
    const parameters = [{ component: 'operator_policy', name: 'p', value: { pattern: '', definition } }]
    assert.deepEqual(argumentsWith({ policies, parameters }, { 'x-max-length': 5 }), [expected, expected])
  }
})

test('a queue from before level 17 has each argument from the choice that deletes less', () => {
  const letters = { 'dead-letter-exchange': 'dead', 'dead-letter-routing-key': 'k' }
  const cases: [earlier: object, current: object, kept: object][] = [
    [{}, { 'max-length': 1, 'message-ttl': 1, expires: 1 }, {}],
    [{ 'max-length': 1, 'message-ttl': 1, expires: 1 }, {}, {}],
    [
      { 'max-length': 1, 'message-ttl': 9, expires: 1 },
      { 'max-length': 9, 'message-ttl': 1, expires: 9 },
      { 'max-length': 9, 'message-ttl': 9, expires: 9 },
    ],
    [{ overflow: 'reject-publish' }, { overflow: 'drop-head' }, { overflow: 'reject-publish' }],
    [{ overflow: 'drop-head' }, { overflow: 'reject-publish' }, { overflow: 'reject-publish' }],
    [letters, {}, letters],
    [{}, letters, letters],
    [{ 'dead-letter-exchange': 'old' }, letters, { 'dead-letter-exchange': 'old' }],
    [{ ...letters, 'message-ttl': 1, expires: 5 }, { expires: 5 }, letters],
    [{ 'consumer-timeout': 9 }, { 'consumer-timeout': 1 }, { 'consumer-timeout': 9 }],
    [{}, { 'consumer-timeout': 1 }, {}],
  ]
  const ofQuorum: typeof cases = [
    [{}, { 'delivery-limit': 1 }, {}],
    [{ 'delivery-limit': 1 }, {}, {}],
    [{ 'delivery-limit': 9 }, { 'delivery-limit': 1 }, { 'delivery-limit': 9 }],
    [{ 'dead-letter-strategy': 'at-least-once' }, {}, { 'dead-letter-strategy': 'at-least-once' }],
  ]
  for (const [index, misfit] of [{ 'delivery-limit': 5 }, { 'ha-mode': 'all' }].entries())
    for (const [earlier, current, kept] of index === 0 ? cases : [...cases, ...ofQuorum]) {
      const queues = queuesWith({ policies: [policy('old', { ...earlier, ...misfit }, 1), policy('new', current)] })
      const expected = Object.fromEntries(Object.entries(kept).map(([key, value]) => [`x-${key}`, value]))
      assert.deepEqual(
        queues[index]!.if_older,
        { policy: 'old', arguments: expected },
        JSON.stringify([earlier, current]),
      )
      assert.equal(queues[1 - index]!.if_older, undefined)
    }
})

test('an old queue has its own arguments, an operator policy, and no policy that 0.3.0 refused', () => {
  const olderWith = (earlier: object, more: object = {}, given: object = {}) => {
    const policies = [policy('old', earlier, 1), policy('new', { 'max-length': 3 })]
    return queuesWith({ policies, ...more }, given)[0]!.if_older?.arguments
  }
  const skipped = { 'delivery-limit': 5 }
  const value = { pattern: '', definition: { 'max-length': 7 } }
  assert.deepEqual(olderWith(skipped, {}, { 'x-max-length': 8 }), { 'x-max-length': 8 })
  assert.deepEqual(olderWith(skipped, { parameters: [{ component: 'operator_policy', name: 'p', value }] }), {
    'x-max-length': 7,
  })
  assert.equal(olderWith({ ...skipped, 'max-length': 3 }), undefined)
  assert.equal(olderWith({ 'max-age': '1D' }), undefined)
  // Both types of queue skip this one.
  assert.deepEqual(olderWith({ ...skipped, 'ha-mode': 'all', 'max-length': 9 }), { 'x-max-length': 9 })
})
