/** Runs the test files of clients/python, against a real cluster that wants keys. */
import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { readdirSync } from 'node:fs'
import { join } from 'node:path'
import type { TestContext } from 'node:test'
import { compasso } from '../../support/clients/command.ts'
import { CHECKOUT } from '../../support/clients/python-package.ts'
import { startCluster } from '../../support/cluster/cluster.ts'
import { temporaryFolder } from '../../support/temporary.ts'
import { watch } from '../processes/broker-harness.ts'

const FOLDER = join(CHECKOUT, 'clients/python/tests')
/** An erasure lets other requests wait, so this file runs last. */
export const ERASING = 'test_large.py'
export const OTHER_FILES = readdirSync(FOLDER).filter((file) => /^test_.*\.py$/.test(file) && file !== ERASING)

/** `key` is the file of a client's key, and `run` runs a file as a subtest. */
export type PythonFiles = { key: string; run(file: string): Promise<void> }

export async function prepareFiles(t: TestContext, python: string, pythonEnv: NodeJS.ProcessEnv): Promise<PythonFiles> {
  const cluster = await startCluster({ servers: 1, env: { ACCESS: 'keys' } })
  t.after(() => cluster.stop())
  await cluster.ready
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

  const run = (file: string) =>
    t.test(file, async (t) => {
      const env = { ...pythonEnv, ...files }
      const options = { cwd: FOLDER, env, timeout: 300_000 }
      const { child, output } = watch(spawn(python, ['-m', 'unittest', '--verbose', file], options))
      const [code] = await once(child, 'close')
      assert.equal(code, 0, output())
      assert.match(output(), /^Ran [1-9]\d* tests?/m)
      for (const line of output().match(/^Ran .*|.* skipped .*/gm)!) t.diagnostic(line)
    })
  return { key: files.KEY, run }
}
