import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Data } from '../../../src/protocol/envelope.ts'
import { readRefStatus, readServerStatus } from '../../../src/protocol/status.ts'

test('the reader fills in what a loading or older server leaves out', () => {
  const filled = { origin: null, view: null, digest: null, unordered: 0, time: null, changes: [], clock: 0 }
  assert.deepEqual(readServerStatus({ state: 'loading', position: 0 }), { state: 'loading', position: 0, ...filled })
  assert.deepEqual(readRefStatus({ total: 0, servers: [] }), { total: 0, servers: [], view: null, ranks: [] })
})

test('the reader keeps the fields and states of a newer version', () => {
  const server: Data | null = readServerStatus({ state: 'draining', position: 7, queues: 3 })
  assert.deepEqual([server?.state, server?.queues], ['draining', 3])
  const ref = { total: 1, view: null, ranks: [1], servers: [{ rank: 1, zone: 'a' }], zones: 1 }
  assert.deepEqual(readRefStatus(ref), ref)
})

test('the reader refuses what is not a status', () => {
  for (const data of [{}, { state: 'installed' }, { state: 1, position: 1 }]) assert.equal(readServerStatus(data), null)
  for (const data of [{}, { total: 1 }, { total: 1, servers: [null] }]) assert.equal(readRefStatus(data), null)
})
