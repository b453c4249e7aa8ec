/** U2: a directory is closed to versions that do not know its feature level. */

import assert from 'node:assert/strict'
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { after, test } from 'node:test'
import { readChecked, showChecked } from '../../../src/platform/disk/checked-json.ts'
import { NEWEST_LEVEL } from '../../../src/protocol/levels.ts'
import { requiredLevelOf } from '../../../src/store/directory/marker.ts'
import { OLDEST_LEVEL } from '../../../src/upgrade/levels.ts'
import { newDirectory, open, removeDirectories, start } from './store-harness.ts'

after(removeDirectories)

test('a required level outlives a restart, and an unknown one keeps the server from starting', async () => {
  const directory = newDirectory()
  const server = await start(directory)
  assert.equal(requiredLevelOf(directory), OLDEST_LEVEL)
  server.store.requireLevel(NEWEST_LEVEL)
  await server.stop()
  await (await open(directory)).close()
  assert.equal(requiredLevelOf(directory), NEWEST_LEVEL)

  const path = join(directory, 'server.json')
  const newer = showChecked({ ...(readChecked(readFileSync(path, 'utf8')) as object), rules: NEWEST_LEVEL + 1 })
  writeFileSync(path, newer)
  await assert.rejects(open(directory), /needs level \d+ of the rules, and this version knows levels up to \d+/)
  assert.equal(readFileSync(path, 'utf8'), newer)
})
