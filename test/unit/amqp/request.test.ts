import assert from 'node:assert/strict'
import { test } from 'node:test'
import { keyOf } from '../../../src/amqp/request.ts'

test('only who has the secret can compute the id of a body', () => {
  const idWith = (secret: string) => keyOf(Buffer.from(secret), '42', 'rpc', Buffer.from('pin 4711'))
  assert.equal(idWith('ours'), idWith('ours'))
  assert.notEqual(idWith('ours'), idWith('theirs'))
})
