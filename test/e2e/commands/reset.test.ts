/** `compasso reset` on the data of a real cluster, and a data folder that is deleted by hand. */
import assert from 'node:assert/strict'
import { cpSync, existsSync, lstatSync, mkdirSync, readdirSync, rmSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { test } from 'node:test'
import { compasso, PROGRAM } from '../../support/clients/command.ts'
import { hasNoTmux, openTerminal } from '../../support/clients/terminal.ts'
import { startCluster, waitFor } from '../../support/cluster/cluster.ts'
import { temporaryFolder } from '../../support/temporary.ts'

const contentOf = (folder: string): string[] => readdirSync(folder, { recursive: true, encoding: 'utf8' }).sort()

function plant(folder: string, files: readonly string[]): void {
  for (const file of files) {
    mkdirSync(dirname(join(folder, file)), { recursive: true })
    writeFileSync(join(folder, file), '{"mine":true}\n')
  }
}

/** A running process may write a file into a folder that has just been emptied. Then the deletion must begin again. */
function isDeleted(folder: string): boolean {
  try {
    rmSync(folder, { recursive: true })
    return true
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOTEMPTY') return false
    throw error
  }
}

test('reset on the data of a cluster', async (t) => {
  const dataDir = temporaryFolder(t)
  const env = { DATA_DIR: dataDir }
  const start = async () => {
    const cluster = await startCluster({ servers: 1, bots: 0, dataDir, ownKey: true })
    await cluster.ready
    return { cluster, ports: { PORT_OFFSET: String(cluster.portOffset) } }
  }
  const first = await start()
  t.after(() => first.cluster.killAll())
  assert.equal((await compasso(['login', 'rita'], first.ports)).code, 0)

  await t.test('it refuses while the cluster runs', async () => {
    const { code, errors } = await compasso(['reset', '--yes'], env)
    assert.equal(code, 1)
    assert.match(errors, /is in use \(pid \d+ on .*\), so nothing was deleted — stop the cluster first/)
    assert.ok(existsSync(join(dataDir, 'server-1', 'logins.jsonl')))
  })
  await first.cluster.killAll()

  await t.test('it refuses without a terminal, and mentions the external log', async () => {
    const before = contentOf(dataDir)
    const { code, out, errors } = await compasso(['reset'], { ...env, LOG_URL: 'etcd://127.0.0.1:2379' }, 'y\n')
    assert.equal(code, 2)
    assert.match(out, /server-1\/ +\d+ files\n +ref\/ .*\n +keys\/ .*\nThe log at LOG_URL stays/)
    assert.match(errors, /no terminal to ask at — add --yes/)
    assert.deepEqual(contentOf(dataDir), before)
  })

  await t.test('it asks at a terminal, and deletes only after a yes', { skip: hasNoTmux() }, async (t) => {
    const copy = temporaryFolder(t)
    cpSync(dataDir, copy, { recursive: true, filter: (path) => !lstatSync(path).isSocket() })
    const before = contentOf(copy)
    const terminal = openTerminal(t, { DATA_DIR: copy })
    await terminal.run(`${process.execPath} ${PROGRAM} reset`)
    await terminal.answer(/\[y\/N\]/, '')
    await terminal.shows('nothing was deleted')
    assert.deepEqual(contentOf(copy), before)
    await terminal.run(`${process.execPath} ${PROGRAM} reset`)
    await terminal.answer(/\[y\/N\]/, 'y')
    await terminal.shows('The data was deleted')
    assert.deepEqual(contentOf(copy), ['.gitignore'])
  })

  await t.test('it deletes the public files of a server whose private folder is gone', async (t) => {
    const copy = temporaryFolder(t)
    cpSync(dataDir, copy, { recursive: true, filter: (path) => !lstatSync(path).isSocket() })
    rmSync(join(copy, 'server-1', 'private'), { recursive: true })
    assert.equal((await compasso(['reset', '--yes'], { DATA_DIR: copy })).code, 0)
    assert.ok(!existsSync(join(copy, 'server-1')))
  })

  await t.test("it deletes all of Compasso's files, even after a kill, and no other files", async () => {
    const foreign = ['.gitkeep', 'keys/ana.key', 'notes.txt', 'server-1/backup.jsonl', 'server-7/logins.jsonl']
    plant(dataDir, [...foreign, 'server-1/private/publications.index'])
    const { code, out } = await compasso(['reset', '--yes'], env)
    assert.equal(code, 0)
    assert.match(out, /backup\.jsonl stays, because Compasso did not make it; move it/)
    const left = contentOf(dataDir).filter((name) => name !== '.gitignore')
    assert.deepEqual(left, [...foreign, 'keys', 'server-1', 'server-7'].sort())
    rmSync(join(dataDir, 'server-1', 'backup.jsonl'))
  })

  const { cluster, ports } = await start()
  t.after(() => cluster.killAll())
  await t.test('the next start creates a new cluster', async () => {
    const { code, out } = await compasso(['users'], ports)
    assert.equal(code, 0)
    assert.doesNotMatch(out, /rita/)
  })

  await t.test('ref reports that the folder was deleted while the cluster runs', async () => {
    await waitFor(() => isDeleted(dataDir), 'the folder to be deleted')
    await waitFor(() => cluster.log().includes('the data folder was deleted: stop the cluster'), 'the sentence')
    await cluster.killAll()
  })
})

test('reset deletes nothing in a folder that only looks like data, and creates no missing one', async (t) => {
  const folder = temporaryFolder(t)
  plant(folder, ['keys/cluster.json', 'ref/a.txt', 'server-1/server.json', 'server-1/logins.jsonl', 'server-2'])
  const before = contentOf(folder)
  for (const DATA_DIR of [folder, join(folder, 'missing')]) {
    const { code, out } = await compasso(['reset', '--yes'], { DATA_DIR })
    assert.deepEqual([code, out], [0, `${DATA_DIR} holds no data of Compasso, so there is nothing to delete.\n`])
  }
  assert.deepEqual(contentOf(folder), before)
})
