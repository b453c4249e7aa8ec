import assert from 'node:assert/strict'
import { scryptSync } from 'node:crypto'
import { chmodSync, cpSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { inspect } from 'node:util'
import { type Environment, loadConfig } from '../../../src/platform/config/config.ts'
import { keyOfSecret } from '../../../src/platform/config/secret.ts'
import { tagOf } from '../../../src/platform/keys/key-tag.ts'
import { retireKeys } from '../../../src/platform/keys/retired.ts'
import { isUnused, markUsed } from '../../../src/platform/keys/unused.ts'
import { installKey } from '../../../src/run/node/key.ts'
import { temporaryFolder } from '../../support/temporary.ts'

const HEX = '0123456789abcdef'.repeat(4)
const keyOf = (env: Environment) => keyOfSecret(loadConfig(env))!.toString('hex')

test('a secret always gives the same key, however its file was saved', (t) => {
  const file = join(temporaryFolder(t), 'secret')
  const wide = Buffer.from(`\ufeff${HEX}\r\n`, 'utf16le')
  for (const saved of [`${HEX}\n`, `\ufeff${HEX.toUpperCase()} \r\n`, wide, `{"secret":"${HEX}"}\n`]) {
    writeFileSync(file, saved)
    assert.equal(keyOf({ CLUSTER_SECRET_FILE: file }), HEX)
  }
  const text = 'not-hexadecimal-but-still-long-enough'
  assert.equal(keyOf({ CLUSTER_SECRET: text }), scryptSync(text, 'compasso cluster secret', 32).toString('hex'))
  assert.ok(!inspect(loadConfig({ CLUSTER_SECRET: text })).includes(text))
})

test('a weak, missing or double secret is refused', (t) => {
  const folder = temporaryFolder(t)
  for (const [env, why] of [
    [{ CLUSTER_SECRET: 'change-me' }, /too weak/],
    [{ CLUSTER_SECRET: 'ab'.repeat(32) }, /too weak/],
    [{ CLUSTER_SECRET: '\n' }, /is empty/],
    [{ CLUSTER_SECRET: import.meta.filename }, /is a path/],
    [{ CLUSTER_SECRET: '$(cat /etc/compasso/the-cluster-secret)' }, /nothing has replaced/],
    [{ CLUSTER_SECRET: `"${HEX}"` }, /text around it/],
    [{ CLUSTER_SECRET: `{"secret":"${HEX}",}` }, /text around it/],
    [{ CLUSTER_SECRET: '# Put the secret of the production cluster here.' }, /text around it/],
    [{ CLUSTER_SECRET_FILE: join(folder, 'none') }, /does not exist/],
    [{ CLUSTER_SECRET_FILE: folder }, /not a file/],
    [{ CLUSTER_SECRET: HEX, CLUSTER_SECRET_FILE: folder }, /only one/],
    [{ PEERS: 'a,b' }, /need a common secret/],
  ] as const)
    assert.throws(() => installKey(loadConfig({ DATA_DIR: folder, ...env })), why)
})

test('a stored note on an unused key holds only for the file that it names', (t) => {
  const KEYS_DIR = temporaryFolder(t)
  cpSync(join(import.meta.dirname, '../../../../test/vectors/keys-unused-1'), KEYS_DIR, { recursive: true })
  const key = join(KEYS_DIR, 'cluster.json')
  chmodSync(key, 0o600)
  const replaceKey = () => installKey(loadConfig({ KEYS_DIR, CLUSTER_SECRET: HEX }))
  assert.throws(replaceKey, /not that of the key/)
  const { ino, birthtimeMs, mtimeMs } = statSync(key)
  const own = [ino, birthtimeMs, mtimeMs]
  writeFileSync(
    `${key}.unused`,
    readFileSync(`${key}.unused`, 'utf8').replace(/[\d.]+/g, () => `${own.shift()}`),
  )
  assert.doesNotThrow(replaceKey)
})

test('another secret replaces a key only until a cluster has used it, and never a copy', (t) => {
  const [here, copy] = [temporaryFolder(t), temporaryFolder(t)]
  const install = (KEYS_DIR: string, CLUSTER_SECRET: string) =>
    tagOf(installKey(loadConfig({ KEYS_DIR, CLUSTER_SECRET })))
  assert.notEqual(install(here, `${HEX}typo`), install(here, HEX))
  cpSync(here, copy, { recursive: true, preserveTimestamps: true })
  assert.ok(isUnused(join(here, 'cluster.json')))
  markUsed(join(here, 'cluster.json'))
  for (const folder of [here, copy]) assert.throws(() => install(folder, `${HEX}typo`), /not that of the key/)
  assert.equal(install(here, HEX), install(copy, ''))
})

test('any flipped bit of the key is put right, and a lost key is named', (t) => {
  const KEYS_DIR = temporaryFolder(t)
  cpSync(join(import.meta.dirname, '../../../../test/vectors/keys-checked-1'), KEYS_DIR, { recursive: true })
  const file = join(KEYS_DIR, 'cluster.json')
  const whole = readFileSync(file)
  const warningOfStart = (): string => {
    let said = ''
    installKey(loadConfig({ KEYS_DIR }), (line) => (said += line))
    return said
  }
  for (const bit of [0, 20, 88, 93, 94, 300, 8 * whole.length - 1]) {
    const bytes = Buffer.from(whole)
    bytes[bit >> 3]! ^= 1 << (bit & 7)
    writeFileSync(file, bytes)
    assert.match(warningOfStart(), /had flipped, and is put right/)
    assert.deepEqual(readFileSync(file), whole)
  }
  assert.equal(warningOfStart(), '')
  rmSync(file)
  assert.match(warningOfStart(), /has a new key/)
  assert.equal(warningOfStart(), '')
  retireKeys(KEYS_DIR)
  assert.equal(warningOfStart(), '')
})
