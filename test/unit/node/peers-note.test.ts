/** The launcher must not make a second cluster from the folder of one node. */
import assert from 'node:assert/strict'
import { mkdirSync, mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import { loadConfig } from '../../../src/platform/config/config.ts'
import { notePeers, requireNoPeers } from '../../../src/platform/process/peers-note.ts'
import { prepare } from '../../../src/run/launcher/checks.ts'

function folderOfNode(t: TestContext, ...servers: string[]): string {
  const folder = mkdtempSync(join(tmpdir(), 'compasso-peers-'))
  t.after(() => rmSync(folder, { recursive: true }))
  notePeers(loadConfig({ DATA_DIR: folder, PEERS: 'a,b,c' }))
  for (const server of servers) mkdirSync(join(folder, server))
  return folder
}

const runAlone = (folder: string): void => notePeers(loadConfig({ DATA_DIR: folder, PEERS: '127.0.0.1' }))

test("the launcher refuses a node's folder, even after that node was started without its peers", async (t) => {
  const folder = folderOfNode(t, 'server-1')
  runAlone(folder)
  await assert.rejects(prepare(loadConfig({ DATA_DIR: folder }), []), /node --peers a,b,c\. If the others are gone/)
})

test('it takes a folder that has all servers', (t) =>
  requireNoPeers(folderOfNode(t, 'server-1', 'server-2', 'server-3')))

test('the note does not hold for the next cluster in an emptied folder', (t) => {
  for (const start of [runAlone, requireNoPeers]) {
    const folder = folderOfNode(t)
    start(folder)
    mkdirSync(join(folder, 'server-1'))
    requireNoPeers(folder)
  }
})
