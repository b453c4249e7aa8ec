import assert from 'node:assert/strict'
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { after, test } from 'node:test'
import { createMarksFile, loadMarks } from '../../../src/server/builtin/stored-marks.ts'
import { newDirectory, removeDirectories } from '../store/store-harness.ts'

const FIXTURE = join(import.meta.dirname, '../../../../test/vectors/marks-1')

after(removeDirectories)

test('stored marks count only in their own cluster', () => {
  assert.deepEqual(loadMarks(FIXTURE, 'ours'), { 1: 3, 2: 3, 3: 1 })
  assert.deepEqual(loadMarks(FIXTURE, 'theirs'), {})
})

test('the newest marks are stored, also after a failed write, and damaged ones are ignored', async () => {
  const directory = newDirectory()
  let mark = 1
  const file = createMarksFile(directory, () => ({ cluster: 'ours', marks: { 1: mark } }))
  mark = 2
  file.update()
  await file.finish()
  assert.deepEqual(loadMarks(directory, 'ours'), {})
  mkdirSync(join(directory, 'private'), { recursive: true })
  file.update()
  mark = 3
  await file.finish()
  assert.deepEqual(loadMarks(directory, 'ours'), { 1: 3 })
  const path = join(directory, 'private/marks.json')
  writeFileSync(path, readFileSync(path, 'utf8').replace(/"1": ?3/, '"1": 7'))
  assert.deepEqual(loadMarks(directory, 'ours'), {})
})
