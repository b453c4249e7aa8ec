import assert from 'node:assert/strict'
import { cpSync, mkdirSync, mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { loadConfig } from '../../../src/platform/config/config.ts'
import { avoidAddresses, isFormerAddress } from '../../../src/platform/net/former-addresses.ts'
import { avoidFormerPeers } from '../../../src/platform/process/former-peers.ts'
import { requireNoPeers } from '../../../src/platform/process/peers-note.ts'
import { areApart } from '../../../src/protocol/belonging.ts'
import { temporaryFolder } from '../../support/temporary.ts'

test('no step of a rolling change sets two lists apart', () => {
  const isApart = (pair: string): boolean => areApart([...pair.split(' ')[0]!], [...pair.split(' ')[1]!])
  for (const pair of ['a abc', 'abc abcdefg', 'abc ab', 'abc xbc', 'ab ax', 'abcde abcxy'])
    assert.ok(!isApart(pair), pair)
  for (const pair of ['abc xyz', 'abc xyc', 'abc x', 'abc xc', 'ab xy', 'abcd abxy']) assert.ok(isApart(pair), pair)
})

test('a former host is avoided whole, unless a peer shares it', (t) => {
  const DATA_DIR = mkdtempSync(join(tmpdir(), 'compasso-former-'))
  t.after(() => {
    avoidAddresses(() => [])
    rmSync(DATA_DIR, { recursive: true })
  })
  const config = loadConfig({ DATA_DIR, PEERS: 'x,y,old2' })
  avoidFormerPeers(config)
  cpSync(join(import.meta.dirname, '../../../../test/vectors/notes-1'), DATA_DIR, { recursive: true })
  for (const address of ['tcp://OLD:1', `x:${config.peerPort + 100}`]) assert.ok(isFormerAddress(address), address)
  for (const address of ['old2:1', `x:${config.peerPort}`, 'new:1']) assert.ok(!isFormerAddress(address), address)
})

test('a stored note of ranks keeps the launcher from a folder with only one of those servers', (t) => {
  const folder = temporaryFolder(t)
  cpSync(join(import.meta.dirname, '../../../../test/vectors/notes-2'), folder, { recursive: true })
  mkdirSync(join(folder, 'server-2'))
  assert.throws(() => requireNoPeers(folder), /has only some servers of a cluster of separate processes/)
})
