import assert from 'node:assert/strict'
import { cpSync, mkdirSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { fileURLToPath } from 'node:url'
import { runScene, SCENES } from '../../../sim/salvage/scenes.ts'
import { BLOCK_BYTES } from '../../../src/core/records/sums.ts'
import { readJournalRemains } from '../../../src/maintenance/salvage/journal.ts'
import { linesOfLog } from '../../../src/maintenance/salvage/lines.ts'
import { salvageCommand } from '../../../src/platform/base/installation.ts'
import { createStorage } from '../../../src/protocol/storage.ts'
import { readDiscards } from '../../../src/store/directory/discards.ts'
import { copyOpenErasures, readOpenErasures } from '../../../src/store/directory/open-erasures.ts'
import { temporaryFolder } from '../../support/temporary.ts'

for (const name of Object.keys(SCENES)) test(name, () => runScene(name))

test('a lost file is not held in memory', (t) => {
  const covered = 512 << 20
  const wrong = new Set(Array.from({ length: covered / BLOCK_BYTES }, (_, index) => index * BLOCK_BYTES))
  const file = { path: join(temporaryFolder(t), 'publications.jsonl'), size: 0, covered, corrected: new Map(), wrong }
  const part = { ...file, log: 'publications', isLive: true, first: 1, last: Number.POSITIVE_INFINITY }
  const reading = { journal: readJournalRemains(temporaryFolder(t)), checkpointAt: 9, holes: [] }
  const peakBytes = (): number => 1024 * process.resourceUsage().maxRSS
  const before = peakBytes()
  assert.deepEqual([...linesOfLog([part], reading)], [])
  assert.deepEqual(reading.holes, [{ log: 'publications', first: 1, last: 9 }])
  assert.ok(peakBytes() - before < covered / 2)
})

test('the copy of the open erasures is read, and ends with them', (t) => {
  const directory = temporaryFolder(t)
  mkdirSync(join(directory, 'private'))
  cpSync(new URL('../../../../test/vectors/erasures-1', import.meta.url), join(directory, 'private/erasures.json'))
  assert.deepEqual(readOpenErasures(directory), [
    { n: 7, time: 1_800_000_000_000, kind: 'user', subject: { kind: 'user', user: 'rui' }, upTo: 0 },
  ])
  copyOpenErasures(directory, createStorage())
  assert.deepEqual(readOpenErasures(directory), [])
})

test('a stored discard is read', () => {
  const directory = fileURLToPath(new URL('../../../../test/vectors/discard-1', import.meta.url))
  const folder = join(directory, 'private/damaged-end-1-8')
  const writes = { names: ['late'], logs: ['publications', 'queues'] }
  assert.deepEqual(readDiscards(directory), [
    { time: 1_800_000_000_000, first: 8, last: 11, isAlone: true, ...writes, folder },
  ])
})

test('the command to paste needs no running container', () => {
  const commandOf = (command: string, start: string): string =>
    salvageCommand({ command, start, folder: '' }, '/my data', () => '0123456789ab')
  assert.equal(commandOf('./compasso', 'npm start'), "DATA_DIR='/my data' ./compasso salvage")
  assert.equal(
    commandOf('docker exec -it CONTAINER compasso', 'docker run compasso'),
    "docker stop 0123456789ab && docker run --rm -it --volumes-from 0123456789ab -e DATA_DIR='/my data' " +
      '$(docker inspect -f "{{.Image}}" 0123456789ab) compasso salvage',
  )
})
