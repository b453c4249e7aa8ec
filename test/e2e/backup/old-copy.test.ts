/** E3 across compactions: a cluster replaces its own backup, and an old copy of that cluster does not. */
import assert from 'node:assert/strict'
import { cpSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { connect } from '../../../src/client/client.ts'
import { openBackup, pathIn } from '../../../src/maintenance/backup/format.ts'
import { fails, succeeds } from '../../support/backup.ts'
import { tracesIn } from '../../support/clients/storage.ts'
import { planNodes } from '../../support/cluster/nodes.ts'
import { contentsIn } from '../../support/files.ts'

test('only a cluster that continues a backup replaces it', async (t) => {
  const { nodes, folder, start, remove } = await planNodes(1, { AMQP_PORT: 'off' })
  const { env, config, broker, health, end, wipe } = nodes[0]!
  const client = connect({ broker })
  t.after(() => client.close(0).then(remove))
  const nightly = join(folder, 'nightly')
  const backUp = async (): Promise<string[]> => JSON.parse(await succeeds(['backup', nightly, '--json'], env)).earlier
  const fill = async (channel: string, count: number): Promise<void> => {
    await client.call('queue.set', { queue: channel })
    for (let payload = 0; payload < count; payload++) await client.call('enqueue', { channel, payload })
  }
  const erase = (channel: string) => succeeds(['erase', '--channel', channel, '--yes', '--wait', '60'], env)
  /** The server then no longer remembers which backups it has given. */
  const restart = () => end().then(() => start())
  const damage = async (): Promise<void> => {
    const { files } = await openBackup(nightly)
    writeFileSync(pathIn(nightly, files.find(({ remote }) => remote === 'publications')!.name), 'damaged')
  }
  const hasAge = async () => /^compasso_backup_age_seconds/m.test(await (await fetch(`${health}/metrics`)).text())

  await start()
  await fill('common', 1)
  await end()
  cpSync(config.dataDir, join(folder, 'copy'), { recursive: true })
  await start()
  await fill('precious', 5)
  assert.equal(await hasAge(), false)
  await backUp()
  assert.equal(await hasAge(), true)
  const first = join(folder, 'first')
  cpSync(nightly, first, { recursive: true })

  // The backup's last line goes in the first compaction, and stays in the second.
  await erase('precious')
  for (const channel of ['second', 'third', 'lasting']) await fill(channel, 1)
  assert.deepEqual(await backUp(), [])
  assert.deepEqual(tracesIn(nightly, ['precious']), [])
  await erase('second')
  await fill('lasting', 1)
  assert.deepEqual(await backUp(), [])

  // Only its mark or its source can show that the cluster continues a backup whose last lines are unreadable.
  await damage()
  await erase('third')
  await fill('lasting', 1)
  assert.deepEqual(await backUp(), [])
  await damage()
  await restart()
  await erase('lasting')
  assert.deepEqual(await backUp(), [])

  await end()
  wipe()
  cpSync(join(folder, 'copy'), config.dataDir, { recursive: true })
  await start()
  await fill('forked', 20)
  const before = contentsIn(first)
  for (const channel of ['common', 'forked']) {
    await erase(channel)
    await fails(['backup', first], env, /has lines that the cluster no longer has/)
    assert.deepEqual(contentsIn(first), before)
  }
})
