/** What stored users need of the keys and of the data folder. sim/listener/stored has the rest. */
import assert from 'node:assert/strict'
import { cpSync, mkdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { test } from 'node:test'
import { createHashSeals, readStored } from '../../../src/amqp/listener/definitions/stored/format.ts'
import { isPasswordOf, userId } from '../../../src/amqp/listener/definitions/stored/items.ts'
import { loadConfig } from '../../../src/platform/config/config.ts'
import { makeClusterKey, readClusterKey } from '../../../src/platform/keys/cluster-key.ts'
import { FORMER_SECRETS } from '../../../src/platform/keys/former-secrets.ts'
import { retireKeys } from '../../../src/platform/keys/retired.ts'
import { MARKS } from '../../../src/protocol/stored-definitions.ts'
import { startsClosed } from '../../../src/run/node/closed.ts'
import { ROOT } from '../../runner/files.ts'
import { temporaryFolder } from '../../support/temporary.ts'

const VECTORS = join(ROOT, 'test/vectors')
/** They are sealed with a key of zeros. */
const ROUTES = readFileSync(join(VECTORS, 'listener-routes-definitions.jsonl'), 'utf8')
  .trim()
  .split('\n')
  .map((line) => JSON.parse(line).value)

function opensWith(keysDir: string): boolean {
  const { items, outdated } = readStored(ROUTES, createHashSeals(readClusterKey(keysDir)))
  return isPasswordOf(items.get(userId('eva'))!, 'pw') && outdated!.has(userId('eva'))
}

test('passwords outlive changes of the key, and are then sealed again', (t) => {
  const keysDir = temporaryFolder(t)
  makeClusterKey(keysDir, Buffer.alloc(32))
  for (const _ of [1, 2]) {
    retireKeys(keysDir)
    makeClusterKey(keysDir)
    assert.ok(opensWith(keysDir))
  }
  assert.equal(statSync(join(keysDir, FORMER_SECRETS)).mode & 0o777, 0o600)
  rmSync(join(keysDir, FORMER_SECRETS))
  assert.ok(!opensWith(keysDir))
  cpSync(join(VECTORS, 'keys-former-1'), keysDir, { recursive: true })
  assert.ok(opensWith(keysDir))
})

test('a container finds the marks wherever a server has them', (t) => {
  const accessWith = (files: Record<string, string>): string | undefined => {
    const DATA_DIR = temporaryFolder(t)
    for (const [name, text] of Object.entries(files)) {
      mkdirSync(dirname(join(DATA_DIR, name)), { recursive: true })
      writeFileSync(join(DATA_DIR, name), text)
    }
    return startsClosed(loadConfig({ DATA_DIR })) ? 'closed' : 'open'
  }
  const [hadUsers, lostGuest] = [JSON.stringify(MARKS.hadUsers), JSON.stringify(MARKS.lostGuest)]
  const acrossChunks = ' '.repeat((1 << 20) - 9) + hadUsers
  for (const name of ['server-1/routes.jsonl', 'restored/archive/snapshot-3', 'server-2/private/journal-1.wal'])
    assert.equal(accessWith({ [name]: acrossChunks }), 'closed', name)
  assert.equal(accessWith({ 'server-1/publications.jsonl': hadUsers }), 'open')
  assert.equal(accessWith({ 'server-1/routes.jsonl': JSON.stringify(MARKS.provisioned) }), 'open')
  assert.equal(accessWith({ 'server-1/routes.jsonl': lostGuest }), 'closed')
  assert.equal(accessWith({ 'server-1/routes.jsonl': lostGuest, '.peers': 'a,b,c' }), 'closed')
  assert.equal(accessWith({ 'server-1/routes.jsonl': JSON.stringify(MARKS.limitedGuest) }), 'closed')
  assert.equal(accessWith({ 'server-1/private/closed': '' }), 'closed')
})
