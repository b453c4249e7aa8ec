import assert from 'node:assert/strict'
import { test } from 'node:test'
import { CallError, type Client } from '../../../src/client/client.ts'
import { createLogouts } from '../../../src/http/rpc/logouts.ts'
import type { ErrorCode } from '../../../src/protocol/errors.ts'

function hasEndedAfter(code: ErrorCode): Promise<boolean> {
  const client = { call: () => Promise.reject(new CallError(code, 'refused', false)) } as unknown as Client
  return createLogouts(client).hasSurelyEnded('session', new AbortController().signal)
}

test('in a rolling upgrade, a server that knows no logouts ends no stream or long poll', async () => {
  assert.equal(await hasEndedAfter('unknown_service'), false)
  await assert.rejects(hasEndedAfter('internal'), { code: 'internal' })
})
