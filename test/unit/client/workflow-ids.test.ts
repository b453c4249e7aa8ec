/** Checks test/vectors/workflow-ids.json, as clients/python/tests/test_workflow_ids.py does for Python. */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { hashPayload, idsOf } from '../../../src/client/queues/workflows/ids.ts'
import { Encoded } from '../../../src/protocol/msgpack/codec.ts'
import { CHECKOUT } from '../../support/clients/python-package.ts'

const { ids, payloads } = JSON.parse(readFileSync(join(CHECKOUT, 'test/vectors/workflow-ids.json'), 'utf8'))

test('runs and steps have the same ids in all libraries and releases', () => {
  for (const { about, queue, item, numbered, round, kind, name, index, id } of ids)
    assert.equal(idsOf(queue, item, numbered)({ kind, name, index, key: '' }, round), id, about)
})

test('payloads have the same hashes in all libraries and releases', () => {
  for (const { about, hex, hash } of payloads)
    assert.equal(hashPayload(new Encoded(Buffer.from(hex, 'hex'))), hash, about)
})
