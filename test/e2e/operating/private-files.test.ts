/** Attacks through the data files: other users of the machine who read them, and texts that harm whoever looks at them. */
import assert from 'node:assert/strict'
import { chmodSync, mkdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { after, before, test } from 'node:test'
import { connect } from '../../../src/client/client.ts'
import { compasso } from '../../support/clients/command.ts'
import { type Cluster, startCluster } from '../../support/cluster/cluster.ts'
import { modesIn } from '../../support/files.ts'

const FORMULAS = ['=HYPERLINK("http://x")', "=cmd|' /C calc'!A0", '+1+1', '-1+1', '@SUM(A1)']
const ESCAPES = 'a\u001b[2Jb\u009b2Jc\u009d0;d\u202ee'
const RAW_CONTROL = /(?![\r\n])[\p{Cc}\u202e]/u

let cluster: Cluster
let overHttp: string
const at = (...names: string[]): string => join(cluster.dataDir, ...names)

before(async () => {
  cluster = await startCluster({ servers: 1 })
  await cluster.ready
  const client = connect({ broker: cluster.config.brokerUrls })
  try {
    await client.call('channel', { channel: 'choro' })
    for (const message of [...FORMULAS, ESCAPES])
      await client.call('publish', { user: 'eve', channel: 'choro', message })
  } finally {
    await client.close()
  }
  const response = await fetch(`http://127.0.0.1:${cluster.config.httpPort}/rpc`, {
    method: 'POST',
    headers: { 'content-type': 'application/json' },
    body: JSON.stringify({ jsonrpc: '2.0', method: 'history', params: { channel: 'choro' }, id: 1 }),
  })
  overHttp = await response.text()
  await cluster.stop({ keepData: true })
})
after(() => cluster.stop())

test('no control character reaches a terminal through a public file or through curl', () => {
  const file = readFileSync(at('server-1', 'publications.jsonl'), 'utf8')
  assert.doesNotMatch(file + overHttp, RAW_CONTROL)
  assert.equal(JSON.parse(file.trimEnd().split('\n').at(-1)!).message, ESCAPES)
  assert.equal(JSON.parse(overHttp).result.items.at(-1).message, ESCAPES)
})

test('an export as CSV has no formula and no control character', async () => {
  const { out } = await compasso(['logs', 'export', '--format', 'csv', '--data', cluster.dataDir])
  for (const formula of FORMULAS) assert.ok(out.includes(`'${formula.replaceAll('"', '""')}`), formula)
  assert.doesNotMatch(out, RAW_CONTROL)
})

test('only the owner can read the data', () => {
  for (const folder of ['ref', 'server-1']) assert.deepEqual(modesIn(at(folder)), ['file 600', 'folder 700'])
})

test('DATA_MODE applies to old and new files, but not to keys or to the targets of links', async () => {
  const keysBefore = modesIn(at('keys'))
  mkdirSync(at('server-9'))
  writeFileSync(at('server-9', 'messages.jsonl'), '')
  chmodSync(at('server-9', 'messages.jsonl'), 0o644)
  symlinkSync(at('keys', 'cluster.json'), at('server-9', 'link'))
  cluster = await startCluster({ servers: 1, dataDir: cluster.dataDir, env: { DATA_MODE: '640' } })
  await cluster.ready
  for (const folder of ['ref', 'server-1', 'server-9'])
    assert.deepEqual(modesIn(at(folder)), ['file 640', 'folder 750'])
  assert.deepEqual(modesIn(at('keys')), keysBefore)
})
