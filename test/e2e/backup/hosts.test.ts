/** Three nodes lose all their data, and go on from a backup that was made under load. */

import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { cpSync, readFileSync, renameSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import { fails, succeeds } from '../../support/backup.ts'
import { compasso } from '../../support/clients/command.ts'
import { assertSettled, type Operation } from '../../support/clients/history.ts'
import { startLoad } from '../../support/clients/load.ts'
import { ENGINES } from '../../support/cluster/engines.ts'
import { planNodes, type TestNode } from '../../support/cluster/nodes.ts'
import { publicFilesIn } from '../../support/files.ts'
import { waitFor } from '../../support/wait.ts'

const shows = (node: TestNode, pattern: RegExp, from = 0) =>
  waitFor(
    () => pattern.test(node.log().slice(from)),
    () => `${pattern} in\n${node.log().slice(from)}`,
    90_000,
  )

async function backUpUnderLoad(t: TestContext, variables: Record<string, string> = {}) {
  const { nodes, folder, start, remove } = await planNodes(3, { AMQP_PORT: 'off', ...variables })
  t.after(remove)
  await start()
  const [backup, broker] = [join(folder, 'backup'), nodes.map((node) => node.broker)]
  const load = await startLoad({ broker, library: 3, plain: 0 })
  t.after(load.stop)
  await load.more(30)
  const began = performance.now()
  // This host has only the peers and the secret.
  await succeeds(['backup', backup], { ...nodes[2]!.env, DATA_DIR: join(folder, 'elsewhere') })
  await load.more(5)
  await load.stop()
  const before = load
    .operations()
    .map((one): Operation => (one.result === 'ok' && one.answeredAt! >= began ? { ...one, result: 'unknown' } : one))
  const kill = () => Promise.all(nodes.map((node) => node.end('SIGKILL')))
  return {
    nodes: nodes as [TestNode, TestNode, TestNode],
    folder,
    backup,
    start,
    kill,
    async wipe() {
      await kill()
      for (const node of nodes) node.wipe()
    },
    /** The command is not told which of the hosts it is on. */
    restoreOn: ({ env }: TestNode, from = backup) =>
      succeeds(['restore', from], { DATA_DIR: env.DATA_DIR!, LOG_URL: env.LOG_URL ?? '' }),
    async assertRestored() {
      await Promise.all(nodes.map((node) => node.ready()))
      const later = await startLoad({ broker, library: 2, plain: 0, prefix: 'later-' })
      await later.more(5).finally(later.stop)
      const publicFiles = () => Object.assign({}, ...nodes.map(({ config }) => publicFilesIn(config.dataDir)))
      await assertSettled({ ...nodes[0]!, publicFiles }, [...before, ...later.operations()], 'everybody')
    },
  }
}

test('a backup restores in every order of starts', async (t) => {
  const { nodes, wipe, restoreOn, assertRestored } = await backUpUnderLoad(t)
  for (const [order, holder] of [
    ['132', 2],
    ['123', 1],
    ['213', 2],
    ['231', 3],
    ['312', 2],
    ['321', 1],
  ] as const)
    await t.test(`hosts ${[...order]} with the backup on ${holder}`, async () => {
      await wipe()
      await restoreOn(nodes[holder - 1]!)
      const from = nodes[0].log().length
      for (const [index, host] of [...order].entries()) {
        // ref is on the first host. The last one starts when it has decided not to go on with two.
        if (index === 2 && host !== '1') await shows(nodes[0], new RegExp(`waiting for server-${host}:`), from)
        const node = nodes[Number(host) - 1]!
        void node.start()
        await waitFor(() => fetch(`${node.health}/healthz`).catch(() => null), 'a node to start')
      }
      await assertRestored()
    })

  await t.test('verify compares the hosts', async () => {
    assert.match(await succeeds(['verify'], nodes[1].env), /the files of servers 1, 2 and 3 are identical/)
  })

  await t.test('verify names what it cannot compare, and a change on another host', async () => {
    await nodes[2].end('SIGKILL')
    assert.match(await succeeds(['verify'], nodes[1].env), /NOT COMPARED: server 3 does not answer/)
    await nodes[1].end()
    const path = join(nodes[0].config.dataDir, 'server-1', 'logins.jsonl')
    writeFileSync(path, readFileSync(path, 'utf8').replace('library', 'LIBRARY'))
    const { code, out } = await compasso(['verify'], nodes[1].env)
    assert.match(out, /^DAMAGE: logins.jsonl of server 1$/m)
    assert.equal(code, 1)
    await nodes[0].end('SIGKILL')
    const alone = await succeeds(['verify'], nodes[1].env)
    assert.match(alone, /NOT COMPARED: any other hosts/)
    assert.doesNotMatch(alone, /identical/)
  })
})

test('a restored cluster never mixes with other data', async (t) => {
  const { nodes, folder, backup, start, kill, wipe, restoreOn, assertRestored } = await backUpUnderLoad(t)
  const [first, second, third] = nodes
  const [newer, survivor] = [join(folder, 'newer'), join(folder, 'survivor')]
  await succeeds(['backup', newer], first.env)
  await kill()
  renameSync(third.config.dataDir, survivor)
  const bringBack = (from: string): void => {
    third.wipe()
    cpSync(from, third.config.dataDir, { recursive: true, filter: (path) => !path.includes('lock-') })
  }

  await t.test('a survivor with newer data keeps it, if the restored host gives way', async () => {
    await wipe()
    bringBack(survivor)
    await restoreOn(second)
    const [, ended] = nodes.map((node) => node.start())
    await shows(second, /whose data may be newer/)
    assert.equal(await ended, 1, second.log().slice(-3000))
    second.wipe()
    void second.start()
    await Promise.all(nodes.map((node) => node.ready()))
    // This is refused if the cluster lacks any line of the newer backup.
    await succeeds(['backup', newer], first.env)
  })

  await t.test('two different backups wait until one is taken away', async () => {
    await wipe()
    await fails(
      ['restore', backup],
      { ...first.env, CLUSTER_SECRET: randomBytes(32).toString('hex') },
      /had another secret/,
    )
    await Promise.all([restoreOn(first), restoreOn(second), restoreOn(third, newer)])
    for (const node of nodes) void node.start()
    await shows(first, /have different backups/)
    await third.end('SIGKILL')
    third.wipe()
    void third.start()
    await assertRestored()
  })

  await t.test('survivors of the old cluster and of an earlier restore are refused when they return', async () => {
    await kill()
    const earlier = join(folder, 'earlier')
    renameSync(third.config.dataDir, earlier)
    await wipe()
    await Promise.all(nodes.map((node) => restoreOn(node)))
    await start()
    await third.end('SIGKILL')
    for (const old of [survivor, earlier]) {
      bringBack(old)
      const from = third.log().length
      const ended = third.start()
      await shows(third, /belongs to cluster/, from)
      assert.equal(await ended, 1, third.log().slice(-3000))
    }
    third.wipe()
    void third.start()
    await assertRestored()
  })
})

for (const engine of ENGINES.slice(1))
  test(`on ${engine.name}, two hosts restore one backup, and another backup is refused`, {
    skip: engine.isMissing(),
  }, async (t) => {
    let log = await engine.startLog(1)
    t.after(() => log.stop())
    const { nodes, folder, start, wipe, restoreOn, assertRestored } = await backUpUnderLoad(t, { LOG_URL: log.url })
    await succeeds(['backup', join(folder, 'newer')], nodes[0].env)
    await wipe()
    await log.stop()
    log = await engine.startLog(1)
    for (const { env } of nodes) env.LOG_URL = log.url
    await Promise.all(nodes.slice(1).map((node) => restoreOn(node)))
    await fails(['restore', join(folder, 'newer')], nodes[0].env, /nothing was restored: the log .* is not empty/)
    await start()
    await assertRestored()
  })
