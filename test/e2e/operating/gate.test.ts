/** Data below the served level is raised first. Each test does what the messages say. */
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { mkdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { connect } from '../../../src/client/client.ts'
import { requiredLevelOf } from '../../../src/store/directory/marker.ts'
import { OLDEST_LEVEL, SERVED_LEVEL } from '../../../src/upgrade/levels.ts'
import { succeeds } from '../../support/backup.ts'
import { compasso } from '../../support/clients/command.ts'
import { planNodes } from '../../support/cluster/nodes.ts'
import { buildCommit, lacksCommit } from '../../support/fixtures/old-build.ts'
import { AFTER_RESTORE, BACKED_UP, QUEUE, VARIABLES, VECTORS } from '../../support/fixtures/old-nodes.ts'
import { NEWEST_RELEASE } from '../../support/fixtures/releases.ts'
import { temporaryFolder } from '../../support/temporary.ts'
import { waitFor } from '../../support/wait.ts'

const LIMIT_MS = 90_000
const REMEDY = /start server 3 with this release, or if it is gone for good, run compasso forget 3/

for (const remedy of ['start', 'forget'])
  test(`old nodes refuse clients while one is missing, and serve after a ${remedy}, also with HOLD_RULES`, async (t) => {
    const { nodes, folder, remove } = await planNodes(3, { ...VARIABLES, HOLD_RULES: '1' })
    t.after(remove)
    execFileSync('tar', ['-xzf', join(VECTORS, 'nodes-level-16.tar.gz'), '--no-same-owner', '-C', folder])
    const [first, second, third] = [nodes[0]!, nodes[1]!, nodes[2]!]
    for (const node of [first, second]) void node.start()
    await waitFor(() => REMEDY.test(first.log()), first.log, LIMIT_MS)

    const client = connect({ broker: first.broker })
    t.after(() => client.close(0))
    const refused = client.call('enqueue', { channel: QUEUE, payload: 'refused' }, { deadlineMs: 5000 })
    await assert.rejects(refused, { code: 'unavailable', message: REMEDY })
    assert.equal((await fetch(`${first.health}/healthz`)).ok, false)
    for (const command of ['status', 'doctor'])
      assert.match((await compasso([command], first.env)).out.replace(/\s+/g, ' '), /compasso forget 3/, command)

    if (remedy === 'start') void third.start()
    else await succeeds(['forget', '3'], first.env)
    await first.ready()
    await client.queue(QUEUE).add('new')
    const payloads: unknown[] = []
    client.work(QUEUE, { concurrency: 1 }, ({ payload }) => void payloads.push(payload))
    await waitFor(() => payloads.includes('new'), 'the new job', LIMIT_MS)
    await client.close()
    assert.deepEqual(payloads, [...BACKED_UP, AFTER_RESTORE, 'new'])
    const rises = readFileSync(join(first.config.dataDir, 'server-1', '_rules.jsonl'), 'utf8').match(/"level":\d+/g)
    assert.deepEqual([...new Set(rises)], ['"level":17', `"level":${SERVED_LEVEL}`])
  })

const skip = lacksCommit(NEWEST_RELEASE.commit)

test('a node does not join the last release at a lower level, and all go on once they are new', { skip }, async (t) => {
  const build = join(temporaryFolder(t), 'build')
  mkdirSync(build)
  await buildCommit(NEWEST_RELEASE.commit, build)
  const old = await planNodes(3, { ...VARIABLES, HOLD_RULES: '1' }, [], join(build, 'dist/src/cli/main.js'))
  const fresh = await planNodes(3)
  t.after(() => Promise.all([old.remove(), fresh.remove()]))
  const startNew = (index: number) => fresh.nodes[index]!.start({ ...old.nodes[index]!.env, HOLD_RULES: '0' })
  await old.start()
  const client = connect({ broker: old.nodes.map(({ broker }) => broker) })
  t.after(() => client.close(0))
  await client.call('channel', { channel: 'before' })

  await old.nodes[2]!.end()
  assert.equal(await startNew(2), 1)
  assert.match(fresh.nodes[2]!.log(), /remove HOLD_RULES first/)
  assert.equal(requiredLevelOf(join(old.nodes[2]!.config.dataDir, 'server-3')), OLDEST_LEVEL)
  await client.call('channel', { channel: 'meanwhile' })

  await Promise.all(old.nodes.map((node) => node.end()))
  for (const index of [0, 1, 2]) void startNew(index)
  await client.call('channel', { channel: 'after' }, { deadlineMs: LIMIT_MS })
  assert.deepEqual((await client.call('channels', {})).channels, ['after', 'before', 'meanwhile'])
})
