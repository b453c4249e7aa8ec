/** `compasso backup` on a cluster of separate processes: later runs, refusals, and faults during the copy. */

import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import fs from 'node:fs'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { readStatus } from '../../../src/cli/cluster/status.ts'
import { connect } from '../../../src/client/client.ts'
import { checkBackup } from '../../../src/maintenance/backup/check.ts'
import { openBackup, pathIn } from '../../../src/maintenance/backup/format.ts'
import type { Answered } from '../../../src/maintenance/backup/source.ts'
import { takeBackup } from '../../../src/maintenance/backup/take.ts'
import { envOf, fails, succeeds, unpackBackup } from '../../support/backup.ts'
import { PROGRAM, startCommand } from '../../support/clients/command.ts'
import { tracesIn } from '../../support/clients/storage.ts'
import { type Cluster, type ClusterOptions, startCluster, waitFor } from '../../support/cluster/cluster.ts'
import { TEST_KEY } from '../../support/cluster/keys.ts'
import { contentsIn, modesIn } from '../../support/files.ts'
import { temporaryFolder } from '../../support/temporary.ts'

async function start(t: TestContext, options: ClusterOptions) {
  const cluster = await startCluster(options)
  const client = connect({ broker: cluster.config.brokerUrls })
  t.after(() => client.close(0).then(() => cluster.stop()))
  await cluster.ready
  const say = (user: string, message: string) => client.call('publish', { user, channel: 'chat', message })
  const fill = async (megabytes: number): Promise<void> => {
    for (let done = 0; done < megabytes; done++)
      await Promise.all(Array.from({ length: 20 }, () => say('ana', 'x'.repeat(50_000))))
  }
  if (options.dataDir === undefined) {
    await client.call('channel', { channel: 'chat' })
    for (const user of ['ana', 'maria']) await client.call('login', { user }).then(() => say(user, `from ${user}`))
  }
  return { cluster, env: envOf(cluster), say, fill }
}

/** @returns the number of publications in a backup that is whole */
async function checked(folder: string): Promise<number> {
  const backup = await openBackup(folder)
  await checkBackup(backup, () => () => {})
  const files = backup.files.filter(({ name, stated }) => name.startsWith('publications.') && stated.bytes > 0)
  const texts = files.map(({ name, stated }) =>
    fs.readFileSync(pathIn(folder, name)).toString('latin1', 0, stated.bytes),
  )
  return texts.join('').split('\n').length - 1
}

const serversOf = async ({ config }: Cluster): Promise<Answered[]> =>
  (await readStatus(config)).rows.flatMap(({ endpoint, status }) => (status ? { url: endpoint!.peer, status } : []))

/** Makes a backup, and causes a fault when it has a megabyte. Server 1 is the first source. @returns its notes */
async function takeWithFault(cluster: Cluster, folder: string, fault: () => void): Promise<string> {
  const notes: string[] = []
  let lacking = 1_000_000
  const advance = (bytes: number): void => {
    if (lacking > 0 && bytes >= lacking) fault()
    lacking -= bytes
  }
  const servers = () => serversOf(cluster)
  await takeBackup({ folder, key: TEST_KEY, servers, stage: () => advance, note: (text) => notes.push(text) })
  return notes.join('\n')
}

test('a second run copies only what is new, repairs damage, and drops erased lines', async (t) => {
  const { env, say, fill } = await start(t, { servers: 1 })
  const folder = join(temporaryFolder(t), 'cópia de segurança')
  const run = async () => JSON.parse(await succeeds(['backup', folder, '--json'], env))
  await fill(2)
  const first = await run()
  assert.equal(first.copied, first.bytes)
  assert.deepEqual(modesIn(folder), ['file 600', 'folder 700'])

  await say('ana', 'one more')
  fs.writeFileSync(join(folder, 'files', 'logins.after-0.jsonl'), 'damaged')
  const second = await run()
  // The first backup's mark, and the message.
  assert.equal(second.position, first.position + 2)
  assert.ok(second.copied < 20_000, `${second.copied} bytes`)

  await succeeds(['erase', '--user', 'maria', '--yes', '--wait', '0'], env)
  assert.deepEqual((await run()).erasing, [])
  assert.deepEqual(tracesIn(folder, ['maria']), [])
  assert.match(await succeeds(['verify', '--data', folder]), /is whole/)
})

test('folders that are not for this backup stay as they are', async (t) => {
  const { cluster, env, say } = await start(t, { servers: 1 })
  const refuses = async (folder: string, why: RegExp, variables = env): Promise<void> => {
    const before = contentsIn(folder)
    await fails(['backup', folder], variables, why)
    assert.deepEqual(contentsIn(folder), before)
  }
  const [foreign, own] = [temporaryFolder(t), temporaryFolder(t)]
  await refuses(unpackBackup(1, temporaryFolder(t)), /holds a backup of cluster .*, and this is cluster/)
  fs.writeFileSync(join(foreign, 'notes.txt'), 'mine')
  await refuses(foreign, /neither empty nor a backup: it has notes.txt/)
  fs.symlinkSync(cluster.dataDir, join(foreign, 'link'))
  await fails(['backup', join(foreign, 'link', 'a', 'b')], { ...env, DATA_DIR: own }, /would be lost with it/)

  // A cluster that was set back to a copy of its folders keeps its identity.
  const copy = `${own}-data`
  cluster.kill('server-1', 'SIGSTOP')
  fs.cpSync(cluster.dataDir, copy, { recursive: true, filter: (path) => !path.includes('lock-') })
  cluster.kill('server-1', 'SIGCONT')
  await say('ana', 'only in the backup')
  await succeeds(['backup', own], env)
  const setBack = await start(t, { servers: 1, dataDir: copy })
  await refuses(own, /has lines that the cluster no longer has/, setBack.env)
  await setBack.fill(1)
  await refuses(own, /has lines that the cluster no longer has/, setBack.env)
})

test('an inventory that needs several replies arrives whole', async (t) => {
  const { cluster, env } = await start(t, { servers: 1 })
  const [folder, removed] = [temporaryFolder(t), join(cluster.config.keysDir, 'removed')]
  fs.mkdirSync(removed)
  for (let key = 0; key < 10_000; key++) fs.writeFileSync(join(removed, `${String(key).padStart(64, '0')}.json`), '')
  await succeeds(['backup', folder], env)
  assert.equal((await openBackup(folder)).head.keys.length, 10_000)
})

test('a run that was suspended tries again, and a run without a source gives up', async (t) => {
  const { cluster, fill } = await start(t, { servers: 1 })
  const folder = temporaryFolder(t)
  await fill(2)
  const now = performance.now.bind(performance)
  let skippedMs = 0
  t.mock.method(performance, 'now', () => now() + skippedMs)
  const suspend = (): Answered[] => {
    skippedMs += 3_600_000
    return []
  }
  const take = (servers: () => Promise<Answered[]>) =>
    takeBackup({ folder, key: TEST_KEY, servers, stage: () => () => {}, note() {} })
  await take(async () => (skippedMs === 0 ? suspend() : serversOf(cluster)))
  await assert.rejects(() => take(async () => suspend()), /too few servers are ready/)
  assert.equal(await checked(folder), 42)
})

test('faults during a copy', async (t) => {
  const { cluster, env, fill } = await start(t, { servers: 3 })
  const folder = temporaryFolder(t)
  await succeeds(['backup', folder], env)
  await fill(30)

  await t.test('a full disk keeps the earlier backup', { skip: process.getuid!() !== 0 && 'needs root' }, async (t) => {
    const [small, whole] = [temporaryFolder(t), temporaryFolder(t)]
    execFileSync('mount', ['-t', 'tmpfs', '-o', 'size=4m', 'tmpfs', small])
    try {
      const [copy, dataDir] = [join(small, 'backup'), join(small, 'data')]
      fs.cpSync(folder, copy, { recursive: true })
      await fails(['backup', copy], env, /is full; the backup takes \d\d\.\d MB/)
      assert.deepEqual(contentsIn(copy), contentsIn(folder))
      await succeeds(['backup', whole], env)
      await fails(['restore', whole], { ...env, DATA_DIR: dataDir }, /not finished: the disk of .* is full/)
      assert.deepEqual(fs.readdirSync(join(dataDir, 'restoring')), [])
      execFileSync('mount', ['-o', 'remount,ro', small])
      await succeeds(['restore', copy], { ...env, DATA_DIR: temporaryFolder(t) })
    } finally {
      execFileSync('umount', [small])
    }
  })

  await t.test('a second run is refused, and kill -9 of the first spoils nothing', async (t) => {
    const { child, ended } = startCommand(['backup', folder], env)
    t.after(() => child.kill('SIGKILL'))
    const growing = join(folder, 'files', 'publications.after-0.jsonl')
    await waitFor(() => fs.statSync(growing).size > 100_000, 'the copy to begin', 60_000, 1)
    child.kill('SIGSTOP')
    await fails(['backup', folder], env, /is in use by another process/)
    child.kill('SIGKILL')
    await ended
    assert.equal(await checked(folder), 2)
    await succeeds(['backup', folder], env)
    assert.equal(await checked(folder), 602)
  })

  await t.test('another server takes over from a source that dies', async (t) => {
    const folder = temporaryFolder(t)
    assert.match(await takeWithFault(cluster, folder, () => cluster.kill('server-1')), /server-1: .*trying again/)
    assert.equal(await checked(folder), 602)
    await cluster.back('server-1', 1)
  })

  await t.test('an erasure makes the copy go on with the new files', async (t) => {
    const folder = temporaryFolder(t)
    const words = [PROGRAM, 'erase', '--user', 'maria', '--yes', '--wait', '60']
    const erase = () => execFileSync(process.execPath, words, { env: { ...process.env, ...env }, stdio: 'ignore' })
    assert.match(await takeWithFault(cluster, folder, erase), /trying again/)
    assert.equal(await checked(folder), 601)
    assert.deepEqual(tracesIn(folder, ['maria']), [])
  })
})

test('a backup under load has all jobs of a list, or none', async (t) => {
  const { cluster } = await start(t, {})
  const [client, folder] = [connect({ broker: cluster.config.brokerUrls }), temporaryFolder(t)]
  t.after(() => client.close(0))
  await client.call('queue.set', { queue: 'lists' })
  const jobs = Array.from({ length: 500 }, () => ({ payload: 1 }))
  const counts: number[] = []
  const add = async () => {
    for (let lists = 0; counts.length < 15 && lists < 100; lists++, await sleep(Math.random() * 100))
      await client.call('enqueue', { channel: 'lists', jobs }, { alone: true, deadlineMs: 60_000 })
  }
  const adding = Promise.all(Array.from({ length: 6 }, add))
  while (counts.length < 15) counts.push(await takeWithFault(cluster, folder, () => {}).then(() => checked(folder)))
  await adding
  // The chat has two messages.
  assert.deepEqual(
    counts.filter((count) => count % jobs.length !== 2),
    [],
  )
})
