/** The `keys` commands on a host that runs no node, and has only the peers and the secret. */
import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { existsSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import { storeEntry } from '../../../src/platform/keys/client-keys.ts'
import { compasso, type Ended } from '../../support/clients/command.ts'
import { type Nodes, planNodes } from '../../support/cluster/nodes.ts'

async function startNode(t: TestContext): Promise<Nodes> {
  const cluster = await planNodes(1, { ACCESS: 'keys', CLUSTER_SECRET: randomBytes(32).toString('hex') })
  t.after(cluster.remove)
  await cluster.start()
  return cluster
}

test('a host that manages two clusters carries no key from one to the other', async (t) => {
  const [staging, production] = await Promise.all([startNode(t), startNode(t)])
  const path = (name: string): string => join(staging.folder, name)
  const keys = ({ nodes: [node] }: Nodes, ...words: string[]): Promise<Ended> =>
    compasso(['keys', ...words], { ...node!.env, PEERS: `127.0.0.1:${node!.env.PORT_OFFSET}`, DATA_DIR: path('data') })
  const use = (name: string): Promise<Ended> => compasso(['channels'], { KEY_FILE: path(name) })
  const read = (name: string): Record<string, unknown> => JSON.parse(readFileSync(path(name), 'utf8'))
  storeEntry(path('data/keys'), { name: 'stray', publicKey: randomBytes(32), worker: null, version: 1 })

  assert.equal((await keys(staging, 'add', 'app', '--out', path('app.key'))).code, 0)
  assert.equal((await keys(production, 'add', 'web', '--out', path('web.key'))).code, 0)
  assert.equal((await use('web.key')).code, 0)
  // A cluster's addresses and public key are in the file of each of its clients.
  const { publickey, secretkey } = read('app.key')
  writeFileSync(path('moved.key'), JSON.stringify({ ...read('web.key'), publickey, secretkey }), { mode: 0o600 })
  assert.notEqual((await use('moved.key')).code, 0, 'the key of staging works in production')
  assert.equal((await keys(production, 'remove', 'web')).code, 0)
  assert.deepEqual(JSON.parse((await keys(production, 'list', '--json')).out), { keys: [] })

  await production.nodes[0]!.end('SIGKILL')
  assert.match((await keys(production, 'add', 'late', '--out', path('late.key'))).errors, /no broker has given/)
  assert.ok(!existsSync(path('late.key')))
})
