/** Damages files while their process is down. The process must repair them from other servers, or report what is wrong. */
import assert from 'node:assert/strict'
import { renameSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { random } from '../../support/clients/garbage.ts'
import { waitFor } from '../../support/cluster/cluster.ts'
import { damage, type Target, type Way } from '../../support/hostile/damage.ts'
import { startTrial } from '../../support/hostile/trial.ts'

const CASES: readonly (readonly [Target, Way])[] = [
  ['journal', 'flipped bit'],
  ['public', 'zeroed sector'],
  ['server.json', 'flipped bit'],
  ['public', 'missing'],
  ['journal', 'cut off'],
  ['server.json', 'missing'],
]
/** A journal that ends early looks like one with a torn write, so it is not reported as damage. */
const NO_DAMAGE: Way = 'cut off'

test('a server repairs its damaged files, or copies everything again', async (t) => {
  const { hostile, load, finish } = await startTrial(t)
  const { cluster, servers } = hostile
  const next = random(3)
  for (const [index, [target, way]] of CASES.entries()) {
    const server = servers[index % servers.length]!
    const directory = join(cluster.dataDir, server)
    await load.more(5)
    await hostile.takeDown(server)
    const done = damage(directory, target, way, next)
    assert.ok(done !== null, `${target} of ${server} is there`)
    const records = cluster.records().length
    hostile.bringUp(server)
    await hostile.whole()
    const said = cluster
      .records()
      .slice(records)
      .filter(({ process, level }) => process === server && Number(level) >= 50)
    t.diagnostic(`${server}, ${done}: ${said[0]?.msg ?? 'nothing said'}`)
    if (way !== NO_DAMAGE) assert.ok(said.length > 0, `${server} says what is damaged`)
  }
  await finish()
})

test('ref refuses to start with a damaged state; without any state, it learns from the servers', async (t) => {
  const { hostile, load, finish } = await startTrial(t)
  const { cluster } = hostile
  const directory = join(cluster.dataDir, 'ref')
  await hostile.takeDown('ref')
  assert.ok(damage(directory, 'ref_servers.json', 'cut off', random(5)) !== null)
  hostile.bringUp('ref')
  const said = (): unknown =>
    cluster.records().findLast(({ child, msg }) => child === 'ref' && msg === 'could not start')
  const record = (await waitFor(() => said() ?? null, 'ref to refuse to start')) as { reason: string }
  assert.match(record.reason, /ref_servers\.json is damaged: .*Put a good copy in its place, or move it away/)
  await load.more(5)
  renameSync(join(directory, 'ref_servers.json'), join(directory, 'damaged'))
  await hostile.whole()
  await load.more(5)
  await finish()
})
