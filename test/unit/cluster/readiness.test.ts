import assert from 'node:assert/strict'
import { test } from 'node:test'
import { createLogger } from '../../../src/platform/logger/logger.ts'
import { awaitReadiness } from '../../../src/run/launcher/readiness.ts'

const logger = createLogger({ logLevel: 'info', logFormat: 'json' }, 'cluster', { write: () => {} })

test('a cluster becomes ready once, when all its processes are ready at the same time', () => {
  const ending = new AbortController()
  let told = 0
  const becomes = awaitReadiness(['ref', 'server-1', 'server-2'], logger, ending.signal, () => told++)
  becomes('ref', true)
  becomes('server-1', true)
  becomes('server-1', false)
  becomes('server-2', true)
  assert.equal(told, 0, 'one that died is not ready any more')
  becomes('server-1', true)
  assert.equal(told, 1)
  becomes('server-1', false)
  becomes('server-1', true)
  assert.equal(told, 1)
  ending.abort()
})
