/** The files of limited keys. Whatever is wrong with one, its key must not gain rights. */

import assert from 'node:assert/strict'
import { existsSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { findKeys } from '../../../src/cli/commands/reset/find.ts'
import {
  findClientKey,
  listClientKeys,
  removeClientKey,
  storeClientKey,
} from '../../../src/platform/keys/client-keys.ts'
import { watchKeys } from '../../../src/platform/keys/watch.ts'
import { temporaryFolder } from '../../support/temporary.ts'
import { waitFor } from '../../support/wait.ts'

const FIXTURE = join(import.meta.dirname, '../../../../test/vectors/keys-limited-1')
const publicKey = Buffer.alloc(32, 7)
const FILE = `${publicKey.toString('hex')}.json`
const full = { name: 'shop', publicKey, worker: null }
const limited = { ...full, rights: { send: ['orders.*'], work: ['emails'], read: [], manage: ['café'] } }
const text = readFileSync(join(FIXTURE, 'limited', FILE), 'utf8')

test('format 1 is read, and written alike, in a folder that older releases do not read', (t) => {
  assert.deepEqual(listClientKeys(FIXTURE), [limited])
  const folder = temporaryFolder(t)
  storeClientKey(folder, full)
  storeClientKey(folder, limited)
  assert.equal(readFileSync(join(folder, 'limited', FILE), 'utf8'), text)
  assert.ok(!existsSync(join(folder, 'clients', FILE)))
})

test('a key in both folders is limited, and is refused if that file is damaged or newer', (t) => {
  const folder = temporaryFolder(t)
  storeClientKey(folder, limited)
  storeClientKey(folder, full)
  assert.deepEqual(listClientKeys(folder), [full])
  const withFile = (content: string) => {
    writeFileSync(join(folder, 'limited', FILE), content)
    return findClientKey(folder, publicKey)
  }
  assert.deepEqual(withFile(text), limited)
  assert.deepEqual(withFile(`\ufeff${text.replace('\n', '\r\n')}`), limited)
  assert.deepEqual(withFile(text.normalize('NFD')), limited)
  const edits = [
    ['"format":1', '"format":2'],
    ['"rights"', '"right"'],
    ['"read":[]', '"read":"*"'],
    ['"read":[]', '"read":[],"deny":[]'],
    ['orders.*', '*.orders'],
    ['}}', '}'],
    [text, ''],
  ] as const
  for (const [old, changed] of edits) assert.equal(withFile(text.replace(old, changed)), null, changed)
  removeClientKey(folder, full)
  assert.ok(['clients', 'limited'].every((one) => !existsSync(join(folder, one, FILE))))
})

test('a key stops working when its rights cannot be listed any more', async (t) => {
  const folder = temporaryFolder(t)
  storeClientKey(folder, full)
  const changes: string[] = []
  const find = watchKeys(folder, (_, change) => changes.push(change))
  assert.deepEqual(find(publicKey), full)
  writeFileSync(join(folder, 'limited'), '')
  await waitFor(() => changes.length > 0, 'the removal')
  assert.deepEqual([changes, find(publicKey)], [['removed'], null])
})

test('reset finds limited keys too', async (t) => {
  const folder = temporaryFolder(t)
  storeClientKey(folder, limited)
  assert.match(String((await findKeys(folder, true))?.own), new RegExp(`limited/${FILE}`))
})
