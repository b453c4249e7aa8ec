/** The reasons of refusals, also of those from releases that send only a sentence. */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { errorIn } from '../../../src/client/error.ts'
import { readReason } from '../../../src/protocol/read-reason.ts'
import { CHECKOUT } from '../../support/clients/python-package.ts'

type Row = [code: string, description: string, reason: string | null]

const CASES = JSON.parse(readFileSync(join(CHECKOUT, 'clients/cases.json'), 'utf8'))
const OF_BROKERS: Row[] = CASES.released_refusals
const OF_OTHER_PORTS: Row[] = [
  ['not_found', 'there is no channel "a"', 'unknown_channel'],
  ['not_found', 'there is no user "ana", and no line has that name', 'unknown_user'],
  ['not_found', 'there is no message at position 7', null],
  [
    'bad_request',
    "this cluster's log is a stream of RabbitMQ, which keeps every event, so an erasure would be incomplete; " +
      "with files_only (--files-only), the lines are removed from the servers' files",
    'needs_files_only',
  ],
  [
    'http_403',
    'the host name "a" is not allowed: use an IP address or localhost, or add the name to HTTP_HOSTS',
    'unknown_host',
  ],
]

test('the sentences of releases that send no reason get one', () => {
  for (const [code, description, reason] of [...OF_BROKERS, ...OF_OTHER_PORTS])
    assert.equal(readReason({ code, description }) ?? null, reason, description)
})

test('a reason in the reply counts, whatever the sentence says, and also if it is unknown here', () => {
  const reply = { status: 'erro', code: 'unavailable', description: 'no worker for mean' }
  assert.equal(errorIn(reply)?.reason, 'no_worker')
  assert.equal(errorIn({ ...reply, reason: 'of_a_later_release' })?.reason, 'of_a_later_release')
})
