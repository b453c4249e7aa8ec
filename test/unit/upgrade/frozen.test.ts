/**
 * What any release has stored gives the same bytes as under release 0.5.0, which has computed all these digests. They
 * are never renewed: a difference means that a stored line has changed its meaning.
 */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { after, test } from 'node:test'
import { OLDEST_LEVEL, SERVED_LEVEL } from '../../../src/upgrade/levels.ts'
import { oldData } from '../../support/fixtures/old-data.ts'
import { removeDirectories } from '../store/store-harness.ts'
import { digestOfFolder } from './folders.ts'
import { FOLDER, readRecordings, replay } from './recordings.ts'

after(removeDirectories)

for (let level = OLDEST_LEVEL; level <= SERVED_LEVEL; level++)
  test(`the events and compactions of level ${level} give the recorded bytes`, () => {
    const recordings = readRecordings(`level-${level}`)
    assert.ok(recordings.length > 0)
    const changed = recordings.filter((recording) => replay(recording) !== recording.sha256)
    assert.deepEqual(
      changed.map(({ name }) => name),
      [],
    )
  })

const FOLDERS: Record<string, string> = JSON.parse(readFileSync(join(FOLDER, 'folders.json'), 'utf8'))

for (const name of new Set([...Object.keys(FOLDERS), ...oldData()]))
  test(`the folder ${name} folds to the recorded bytes`, async () => {
    assert.equal(await digestOfFolder(name), FOLDERS[name])
  })
