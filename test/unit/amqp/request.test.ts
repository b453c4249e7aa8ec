import assert from 'node:assert/strict'
import { test } from 'node:test'
import { keyOf } from '../../../src/amqp/services/request.ts'

test("a request's id depends on the secret", () => {
  const idWith = (secret: string) => keyOf(Buffer.from(secret), '42', 'rpc', Buffer.from('pin 4711'))
  assert.equal(idWith('ours'), idWith('ours'))
  assert.notEqual(idWith('ours'), idWith('theirs'))
})
