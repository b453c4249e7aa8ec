/** Folds the first server's lines of a whole folder in test/vectors/data, as a start does. */
import assert from 'node:assert/strict'
import { createHash } from 'node:crypto'
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { loadSaved, openDirectory } from '../../../src/server/log-engine/directory.ts'
import { createApplication, type State } from '../../../src/services/index.ts'
import { stateBytes } from '../../../src/services/snapshot.ts'
import { createDamageTracker } from '../../../src/store/directory/damage-tracker.ts'
import { checkDirectory } from '../../../src/store/directory/load.ts'
import { ETCD_FOLDER, unpackData } from '../../support/fixtures/old-data.ts'
import { ALONE, logger, newDirectory, open } from '../store/store-harness.ts'

/** The SHA-256 of the bytes of the state. */
export async function digestOfFolder(name: string): Promise<string> {
  const folder = newDirectory()
  unpackData(name, folder)
  const directory = join(folder, 'server-1')
  const state = existsSync(join(folder, ETCD_FOLDER)) ? await foldOnLog(directory) : await fold(directory)
  return createHash('sha256')
    .update(stateBytes(state as State))
    .digest('hex')
}

async function fold(directory: string): Promise<unknown> {
  const server = await open(directory)
  await server.close()
  return server.replica.state
}

async function foldOnLog(directory: string): Promise<unknown> {
  const app = createApplication()
  const changes = createDamageTracker(logger, 0)
  const disk = { directory, app, logger, changes, rank: 1, others: ALONE, onFull: assert.fail, onFailure: assert.fail }
  const saved = (await loadSaved(disk))!
  const checked = await checkDirectory(directory, app, saved, Number.POSITIVE_INFINITY)
  assert.deepEqual(checked.damages, [])
  const opened = await openDirectory(disk, saved, checked)
  await opened.directory.close()
  return opened.found.state
}
