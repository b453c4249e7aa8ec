/** The tests of clients/python, against a real cluster that wants keys. */
import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { readdirSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { compasso } from '../../support/clients/command.ts'
import { CHECKOUT, PYTHON, PYTHON_ENV, packageIsMissing } from '../../support/clients/python-package.ts'
import { startCluster } from '../../support/cluster/cluster.ts'
import { temporaryFolder } from '../../support/temporary.ts'
import { watch } from '../processes/broker-harness.ts'
import { crossLargeValues } from './python-large.ts'
import { crossTrace } from './python-trace.ts'
import { crossWaits } from './python-waits.ts'
import { crossLanguages } from './python-workflow.ts'

/** An erasure lets other requests wait, so this file runs last. */
const ERASING = 'test_large.py'

test('the Python package passes its tests', { skip: packageIsMissing(), concurrency: 2 }, async (t) => {
  const cluster = await startCluster({ servers: 1, env: { ACCESS: 'keys' } })
  t.after(() => cluster.stop())
  // This one stays at the first level of rules.
  const held = await startCluster({ servers: 1, env: { HOLD_RULES: '1' } })
  t.after(() => held.stop())
  await Promise.all([cluster.ready, held.ready])
  const folder = temporaryFolder(t)
  const keys = async (...words: string[]): Promise<void> => {
    const env = { ACCESS: 'keys', DATA_DIR: cluster.dataDir, PORT_OFFSET: String(cluster.portOffset) }
    const { code, errors } = await compasso(['keys', ...words], env)
    assert.equal(code, 0, errors)
  }
  const files = { KEY: join(folder, 'a.key'), REMOVED_KEY: join(folder, 'c.key') }
  await keys('add', 'removed', '--out', files.REMOVED_KEY)
  await keys('remove', 'removed')
  await keys('add', 'client', '--out', files.KEY)
  for (const name of ['halve', 'process', 'away', 'mirror', 'tasks', 'stopping', 'closing'])
    await keys('add', name, '--out', join(folder, `${name}.key`), '--worker', name)

  const cwd = join(CHECKOUT, 'clients/python/tests')
  const run = (file: string) =>
    t.test(file, async (t) => {
      const env = { ...PYTHON_ENV, ...files, HELD_BROKER: held.config.brokerUrls[0] }
      const options = { cwd, env, timeout: 300_000 }
      const { child, output } = watch(spawn(PYTHON, ['-m', 'unittest', '--verbose', file], options))
      const [code] = await once(child, 'close')
      assert.equal(code, 0, output())
      assert.match(output(), /^Ran [1-9]\d* tests?/m)
      for (const line of output().match(/^Ran .*|.* skipped .*/gm)!) t.diagnostic(line)
    })
  await Promise.all([
    ...readdirSync(cwd)
      .filter((file) => /^test_.*\.py$/.test(file) && file !== ERASING)
      .map(run),
    t.test('Node, threads and asyncio take over a workflow from each other, and no step runs twice', (t) =>
      crossLanguages(t, files.KEY),
    ),
    t.test('Node and Python take turns on a job that waits, and agree on its past', (t) => crossWaits(t, files.KEY)),
    t.test('Node and Python agree on large values and on their digests', (t) => crossLargeValues(t, files.KEY)),
  ])
  await t.test('a trace goes from Node through Python and back', (t) => crossTrace(t, files.KEY))
  await run(ERASING)
})
