import assert from 'node:assert/strict'
import { test } from 'node:test'
import { loadConfig } from '../../../src/platform/config/config.ts'
import { inForm } from '../../../src/server/clients/course-form.ts'

const MAP = { type: 'publication', message: 'oi', timestamp: 1_795_236_212_936 }

test('without a setting, a publication stays as it is', () => {
  assert.equal(inForm(loadConfig({}), 'publish', MAP), MAP)
})

test("the envelope is added beside the usual fields, and never replaces a plug-in's", () => {
  const config = loadConfig({ PUBLICATION_ENVELOPE: '1' })
  assert.deepEqual(inForm(config, 'publish', MAP), { ...MAP, service: 'publish', data: MAP })
  assert.deepEqual(inForm(config, 'vote', { ...MAP, data: 7 }), { ...MAP, data: 7 })
})

test('a timestamp in seconds has the milliseconds beside it', () => {
  assert.deepEqual(inForm(loadConfig({ PUBLICATION_SECONDS: '1' }), 'publish', MAP), {
    ...MAP,
    timestamp: 1_795_236_212,
    timestamp_ms: MAP.timestamp,
  })
})
