/** How people see the names and the bodies of AMQP queues. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { DELAY_QUEUE } from '../../../src/amqp/listener/queues/delays.ts'
import { fullName } from '../../../src/amqp/listener/saved.ts'
import { decodeHashedName, hashed, hashedNameOf } from '../../../src/platform/text/amqp-names.ts'
import { showPayload } from '../../../src/protocol/payload/shown.ts'

test('a hashed name is read back exactly, or not at all', () => {
  for (const vhost of ['/', 'shop', '/shop', 'a/b'])
    for (const name of ['mail', 'b/mail', '/', 'a_b~', '_delayed', 'amq.delayed'])
      assert.deepEqual(decodeHashedName(hashedNameOf({ vhost, name })), { vhost, name })
  for (const name of ['é', 'a b', 'x'.repeat(50)])
    assert.equal(decodeHashedName(hashedNameOf({ vhost: 'shop', name })), undefined)
  assert.equal(decodeHashedName(hashed(fullName({ vhost: 'shop', name: DELAY_QUEUE })))?.name, 'amq.delayed')
})

test('a JSON body shows its accents, and keeps the escapes of all that could mislead', () => {
  const show = (payload: string) => showPayload({ payload, meta: { exchange: '', routing_key: 'q' } })
  assert.equal(show('["S\\u00E3o \\ud83c\\udfb8 \\\\\\u00e9"]'), '["São 🎸 \\\\é"]')
  const kept = '["\\\\u00e3 \\u0022 \\u005c \\u001b \\u009b \\u202e \\u2028 \\u200b \\ud83c"]'
  assert.equal(show(kept), kept)
})
