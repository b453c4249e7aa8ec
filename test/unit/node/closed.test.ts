import assert from 'node:assert/strict'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { after, test } from 'node:test'
import { lock } from '../../../src/maintenance/salvage/accounts.ts'
import { loadConfig } from '../../../src/platform/config/config.ts'
import { startsClosed } from '../../../src/run/node/closed.ts'
import { hasGuest } from '../../../src/server/accounts/closing.ts'
import { GUESTS_HASH, OPERATORS_HASH } from '../../../src/services/accounts/account.ts'
import { createApplication } from '../../../src/services/index.ts'
import { unpackData } from '../../support/fixtures/old-data.ts'
import { RELEASES } from '../../support/fixtures/releases.ts'
import { newDirectory, removeDirectories } from '../store/store-harness.ts'

after(removeDirectories)

const USER = { RABBITMQ_DEFAULT_PASS: 'secret' }

function accessWith(variables: Record<string, string>): string {
  return startsClosed(loadConfig({ DATA_DIR: newDirectory(), ...variables })) ? 'closed' : 'open'
}

test('users from the variables or from the definitions close a new folder', () => {
  assert.equal(accessWith({ RABBITMQ_DEFAULT_VHOST: 'shop' }), 'open')
  assert.equal(accessWith(USER), 'closed')
  const AMQP_DEFINITIONS = join(newDirectory(), 'definitions.json')
  for (const [text, access] of Object.entries({
    '{"users":[]}': 'open',
    '{"users":[{"name":"a"}]}': 'closed',
    '{': 'closed',
  })) {
    writeFileSync(AMQP_DEFINITIONS, text)
    assert.equal(accessWith({ AMQP_DEFINITIONS }), access, text)
  }
})

test('users close the folder of every release', () => {
  for (const { name, data } of RELEASES) {
    const DATA_DIR = newDirectory()
    unpackData(data, DATA_DIR)
    assert.equal(accessWith({ ...USER, DATA_DIR }), 'closed', name)
  }
})

test("a password for guest closes a cluster, also one that release 0.5.0 has stored, unless it is a guest's", () => {
  const staysOpen = (maker: string): boolean =>
    hasGuest({ routes: new Map(), passwords: new Map([['guest', `${maker}scrypt`]]) })
  assert.deepEqual([OPERATORS_HASH, '', GUESTS_HASH].map(staysOpen), [false, false, true])
})

test('a salvage that may have lost the password of guest leaves the cluster closed', () => {
  const state = createApplication().create()
  lock(state, 'ana')
  assert.equal(hasGuest(state), true)
  lock(state, 'guest')
  assert.equal(hasGuest(state), false)
})
