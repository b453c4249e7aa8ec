/** What CI remembers: the shard in the repository's history, and the progress of a run of all shards. */
import assert from 'node:assert/strict'
import { appendFileSync, mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { git } from '../../runner/changed.ts'
import { openProgress } from '../../runner/progress.ts'
import { readRotation } from '../../runner/rotation.ts'
import { isMissing } from '../../support/hostile/tools.ts'
import { temporaryFolder } from '../../support/temporary.ts'

test('a change counts from the previous shard, and without history nothing has changed', {
  skip: isMissing('git'),
}, (t) => {
  const root = temporaryFolder(t)
  const settings = ['user.name=Test', 'user.email=test@example.com', 'commit.gpgsign=false', 'core.hooksPath=none']
  const commit = (file: string, text = file) => {
    writeFileSync(join(root, file), text)
    git(root, 'add', '--force', file)
    git(root, ...settings.flatMap((one) => ['-c', one]), 'commit', '--message', file)
  }
  mkdirSync(join(root, '.ci'))
  writeFileSync(join(root, '.ci/shard'), '1\r\n')
  assert.deepEqual(readRotation(root), { shard: '1', commits: 0, paths: [] })
  git(root, 'init')
  commit('.ci/shard', '1')
  commit('a')
  commit('.ci/shard', '2')
  commit('b')
  assert.deepEqual(readRotation(root), { shard: '2', commits: 1, paths: ['.ci/shard', 'a', 'b'] })
  writeFileSync(join(root, '.ci/shard'), '3')
  const raised = { shard: '3', commits: 0, paths: ['.ci/shard', 'b'] }
  assert.deepEqual(readRotation(root), raised)
  commit('.ci/shard', '3')
  assert.deepEqual(readRotation(root), raised)
})

test('an unfinished run is resumed only on request, and a finished one leaves nothing', (t) => {
  const path = join(temporaryFolder(t), 'passed')
  openProgress(path, false).add('e2e/a')
  appendFileSync(path, 'e2e/b')
  assert.throws(() => openProgress(path, false), /add --resume/)
  const resumed = openProgress(path, true)
  assert.deepEqual([...resumed.passed], ['e2e/a'])
  resumed.remove()
  assert.equal(openProgress(path, false).passed.size, 0)
})
