/** Replaces the processes of a running cluster of an earlier build one at a time under load, and takes them back. */
import assert from 'node:assert/strict'
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import type { View } from '../../../src/protocol/replica.ts'
import { readRefStatus } from '../../../src/protocol/status.ts'
import { createApplication } from '../../../src/services/index.ts'
import { waitFor } from '../../support/cluster.ts'
import { isMissing } from '../../support/hostile/tools.ts'
import { startTrial } from '../../support/hostile/trial.ts'
import { ask } from '../../support/keys.ts'
import { buildCommit, lacksCommit } from '../../support/old-build.ts'
import { assertGoesOnWithout } from '../../support/survivors.ts'
import { temporaryFolder } from '../../support/temporary.ts'

/** The last commit without deputies. */
const OLD = '442dab2433f736dba0eb139218fc8ef52b431065'
/** The order in docs/operating.md. */
const IN_TURN = ['server-1', 'server-2', 'server-3', 'ref', 'broker', 'proxy']

const skip = isMissing('proc') || lacksCommit(OLD)

/**
 * Servers with different rules never share a view. The rules have grown by services that this test's load does not use,
 * so the old build is told to claim the current ones.
 */
function claimCurrentRules(folder: string): void {
  const path = join(folder, 'dist', 'src', 'services', 'index.js')
  const writes = /^( +writes: ).*,$/m
  const source = readFileSync(path, 'utf8')
  assert.match(source, writes)
  writeFileSync(path, source.replace(writes, `$1${JSON.stringify(createApplication().writes)},`))
}

test('a cluster without deputies is upgraded one process at a time, and taken back', { skip }, async (t) => {
  const folder = temporaryFolder(t)
  const old = await buildCommit(OLD, folder)
  claimCurrentRules(folder)
  const { hostile, load, finish } = await startTrial(t, {
    prefixes: Object.fromEntries(IN_TURN.map((name) => [name, old])),
  })
  const { cluster } = hostile
  const runsOld = (name: string): boolean => readFileSync(`/proc/${cluster.pid(name)}/cmdline`, 'utf8').includes(folder)
  const settledView = async (): Promise<View | null> => {
    const status = await ask(cluster.config.refUrl, 'status').then(readRefStatus, () => null)
    return status?.view?.members.length === 3 && status.settled !== false ? status.view : null
  }
  const view = (): Promise<View> => waitFor(settledView, 'a view with all servers')

  async function replace(name: string, prefix: string[]): Promise<void> {
    const starts = cluster.starts(name)
    hostile.prefix(name, prefix)
    cluster.kill(name, 'SIGTERM')
    await cluster.back(name, starts)
    assert.equal(runsOld(name), prefix === old, name)
    await hostile.whole()
    await load.more(5)
    cluster.assertPrefixes()
  }

  assert.deepEqual(IN_TURN.filter(runsOld), IN_TURN)
  for (const name of IN_TURN) {
    if (runsOld('ref')) assert.equal((await view()).ranks, undefined, 'an old ref keeps the deputies off')
    await replace(name, [])
  }
  await waitFor(async () => (await settledView())?.ranks, 'a view that switches the deputies on')

  const host = ['ref', 'server-1']
  await Promise.all(host.map((name) => hostile.takeDown(name)))
  await assertGoesOnWithout('server-1', cluster, load)
  for (const name of host) hostile.bringUp(name)
  await hostile.whole()

  for (const name of IN_TURN) {
    await replace(name, old)
    assert.equal((await view()).ranks, undefined, `the deputies are off once ${name} is old`)
  }
  await finish()
})
