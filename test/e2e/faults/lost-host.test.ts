/** Stops ref and a server together, as the loss of their host does. The other servers then issue the views. */
import assert from 'node:assert/strict'
import { rmSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { readRefStatus } from '../../../src/protocol/status.ts'
import { type LogRecord, waitFor } from '../../support/cluster/cluster.ts'
import { ask } from '../../support/cluster/keys.ts'
import { assertGoesOnWithout } from '../../support/cluster/survivors.ts'
import { startTrial } from '../../support/hostile/trial.ts'

const HOST = ['ref', 'server-1']
/** Longer than the 3 s that ref waits for missing servers, and than the 3 s after which servers trust it again. */
const QUIET_MS = 4500

test('the cluster goes on without ref and a server', async (t) => {
  const { hostile, load, finish } = await startTrial(t)
  const { cluster } = hostile
  const views = (): LogRecord[] => cluster.records().filter(({ msg }) => msg === 'new view')

  async function goOnAndRestart(): Promise<void> {
    await assertGoesOnWithout('server-1', cluster, load)
    const starts = cluster.starts('server-2')
    cluster.kill('server-2')
    await cluster.back('server-2', starts)
    await assertGoesOnWithout('server-1', cluster, load)
    assert.match(String(views().at(-1)!.process), /^server-[23]$/)
  }

  /** The clients rest meanwhile, because under load a busy machine can cause a view by itself. */
  const assertAdopts = (members: number[], bringBack: () => unknown): Promise<void> =>
    load.rest(async () => {
      const before = views()
      const settled = async () => {
        const status = await ask(cluster.config.refUrl, 'status').then(readRefStatus, () => null)
        return status?.settled === true && status.view!.number >= Number(before.at(-1)!.view) && status
      }
      await bringBack()
      await waitFor(settled, 'ref to know the newest view')
      await sleep(QUIET_MS)
      const { view, ranks } = await waitFor(settled, 'ref to answer')
      assert.deepEqual(views().slice(before.length), [], 'no view is issued')
      assert.deepEqual([view!.members.map(({ rank }) => rank), ranks], [members, [1, 2, 3]])
    })

  await t.test('both are killed, and a second server restarts', async () => {
    await Promise.all(HOST.map((name) => hostile.takeDown(name)))
    await goOnAndRestart()
  })

  await t.test('ref returns with its old state, and adopts the view', () =>
    assertAdopts([2, 3], () => hostile.bringUp('ref')),
  )

  await t.test('ref returns without a state, adopts the view, and admits the lost server', async () => {
    await assertAdopts([2, 3], async () => {
      await hostile.takeDown('ref')
      rmSync(join(cluster.dataDir, 'ref'), { recursive: true })
      hostile.bringUp('ref')
    })
    hostile.bringUp('server-1')
    await hostile.whole()
  })

  await t.test('both are frozen, and a second server restarts', async () => {
    for (const name of HOST) cluster.kill(name, 'SIGSTOP')
    await goOnAndRestart()
  })

  await t.test('the frozen server is admitted without ref, and then ref wakes up and adopts the view', async () => {
    const from = views().length
    cluster.kill('server-1', 'SIGCONT')
    const isWhole = (): boolean => views().length > from && (views().at(-1)!.members as unknown[]).length === 3
    await waitFor(isWhole, 'a view with all servers')
    await load.more(5)
    await assertAdopts([1, 2, 3], () => cluster.kill('ref', 'SIGCONT'))
  })

  await finish()
})
