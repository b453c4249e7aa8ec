import assert from 'node:assert/strict'
import { mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { after, test } from 'node:test'
import { defaultAccess, definesUsers } from '../../../src/node/default-access.ts'
import { loadConfig } from '../../../src/platform/config/config.ts'
import { restoredIdentity } from '../../../src/protocol/restored.ts'
import { unpackData } from '../../support/fixtures/old-data.ts'
import { releaseAt } from '../../support/fixtures/releases.ts'
import { newDirectory, removeDirectories } from '../store/store-harness.ts'

after(removeDirectories)

const USER = { RABBITMQ_DEFAULT_PASS: 'secret' }

function accessWith(variables: Record<string, string>): string | undefined {
  const config = loadConfig({ DATA_DIR: newDirectory(), ...variables })
  return defaultAccess(config, definesUsers(config)).ACCESS
}

test('users from the variables or from the definitions close a new folder', () => {
  assert.equal(accessWith({ RABBITMQ_DEFAULT_VHOST: 'shop' }), 'open')
  assert.equal(accessWith(USER), 'passwords')
  assert.throws(() => accessWith({ ...USER, HOLD_RULES: '1' }), /set ACCESS/)
  const AMQP_DEFINITIONS = join(newDirectory(), 'definitions.json')
  for (const [text, access] of Object.entries({
    '{"users":[]}': 'open',
    '{"users":[{"name":"a"}]}': 'passwords',
    '{': 'passwords',
  })) {
    writeFileSync(AMQP_DEFINITIONS, text)
    assert.equal(accessWith({ AMQP_DEFINITIONS }), access, text)
  }
})

test("only an older release's folder or backup stays open", () => {
  const DATA_DIR = newDirectory()
  unpackData(releaseAt(16).data, DATA_DIR)
  assert.equal(accessWith({ ...USER, DATA_DIR }), 'open')
  for (const [old, access] of Object.entries({ 'ab-r16': 'open', 'ab-r17': 'passwords', 'ab-k72-r17': 'passwords' })) {
    const folder = newDirectory()
    const cluster = restoredIdentity(old, 'ff', { position: 1, views: 1 })
    mkdirSync(join(folder, 'restored/private'), { recursive: true })
    writeFileSync(join(folder, 'restored/private/server.json'), JSON.stringify({ checkpoint: { cluster } }))
    assert.equal(accessWith({ ...USER, DATA_DIR: folder }), access, old)
  }
})
