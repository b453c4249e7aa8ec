/** Which folders count as a single node's, and what the launcher and the advice make of that. */
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { existsSync, mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import { starterOf } from '../../../src/cli/cluster/starting.ts'
import { contentOf } from '../../../src/maintenance/backup/folder.ts'
import { nodeCommand } from '../../../src/platform/base/installation.ts'
import { type Config, loadConfig } from '../../../src/platform/config/config.ts'
import { isSingleNodeFolder, markSingleNode } from '../../../src/platform/process/node-mark.ts'
import { fitToFolder } from '../../../src/run/launcher/node-folder.ts'
import { VECTORS } from '../../support/fixtures/old-nodes.ts'
import { temporaryFolder } from '../../support/temporary.ts'

/** The first folder of a fixture that 0.4.0 has written, which has no mark. */
function unpack(t: TestContext, fixture = 'node-level-17'): Config {
  const folder = temporaryFolder(t)
  execFileSync('tar', ['-xzf', join(VECTORS, `${fixture}.tar.gz`), '--no-same-owner', '-C', folder])
  return loadConfig({ DATA_DIR: join(folder, 'host-1') })
}

/** The launcher's server has a port that the system has chosen. */
function runInLauncher({ dataDir }: Config): void {
  const state = join(dataDir, 'ref', 'ref_servers.json')
  writeFileSync(state, readFileSync(state, 'utf8').replace(/(tcp:\/\/[\d.]+):\d+/, '$1:41234'))
}

function launch(config: Config, options = {}): { replicas: number; bots: number; said: string } {
  let said = ''
  const { replicas, bots } = fitToFolder(config, options, (line) => (said += line))
  return { replicas, bots, said }
}

test("a node's folder without a mark is recognised, also after the launcher has run it", (t) => {
  const config = unpack(t)
  assert.match(starterOf(config), /compasso node$/)
  assert.throws(() => launch(config), /has a single node's data; run it with \S*compasso node/)
  const { said, ...started } = launch({ ...config, replicas: 1 })
  assert.deepEqual(started, { replicas: 1, bots: 0 })
  assert.match(said, /as before.*compasso node/)
  runInLauncher(config)
  assert.ok(existsSync(join(config.dataDir, '._node')))
  assert.ok(isSingleNodeFolder(config))
})

test('the launcher adds servers if it is asked to, and says what follows', (t) => {
  const { said, replicas } = launch(unpack(t), { servers: '3' })
  assert.equal(replicas, 3)
  assert.match(said, /A single node cannot run it afterwards/)
})

test('the one server of the launcher or of Compose is no node', (t) => {
  const [ofLauncher, ofCompose] = [unpack(t), unpack(t)]
  runInLauncher(ofLauncher)
  rmSync(ofCompose.keysDir, { recursive: true })
  for (const config of [ofLauncher, ofCompose]) assert.deepEqual(launch(config), { replicas: 3, bots: 2, said: '' })
})

test('a mark counts for nothing after an older launcher has added servers, or the data was deleted', (t) => {
  const [grown, emptied] = [unpack(t), unpack(t)]
  mkdirSync(join(grown.dataDir, 'server-2'))
  rmSync(join(emptied.dataDir, 'server-1'), { recursive: true })
  for (const config of [grown, emptied]) {
    markSingleNode(config.dataDir, true)
    assert.deepEqual(launch(config), { replicas: 3, bots: 2, said: '' })
    assert.ok(!existsSync(join(config.dataDir, '._node')))
  }
})

test('a backup can be restored beside the mark, and is then a single node again', async (t) => {
  const config = loadConfig({ DATA_DIR: temporaryFolder(t) })
  markSingleNode(config.dataDir, true)
  assert.deepEqual(await contentOf(config.dataDir), [])
  mkdirSync(join(config.dataDir, 'restored'))
  assert.ok(isSingleNodeFolder(config))
  markSingleNode(config.dataDir, false)
  assert.match(starterOf(config), /compasso node for a node, or .* for three servers/)
})

test('the folder of one of several nodes names its peers, also if it has once run without them', (t) => {
  const config = unpack(t, 'nodes-level-17')
  markSingleNode(config.dataDir, true)
  assert.match(starterOf(config), /compasso node --peers [\d.:]+,[\d.:]+,[\d.:]+$/)
})

test('in the image, the advice keeps the volume', () => {
  const image = { command: 'docker exec -it CONTAINER compasso', start: 'docker run compasso', folder: '' }
  assert.match(nodeCommand(image), /^docker start CONTAINER, or .* with its volume$/)
})
