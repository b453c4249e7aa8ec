/** A line that had an effect has it again at each start, or the server says so. */
import assert from 'node:assert/strict'
import { join } from 'node:path'
import { after, test } from 'node:test'
import type { Application, RefusedLine } from '../../../src/protocol/service.ts'
import { logRefusedLines } from '../../../src/server/storage/refused-lines.ts'
import { oldData, unpackData } from '../../support/fixtures/old-data.ts'
import { app } from '../queues/harness.ts'
import { newDirectory, open, removeDirectories } from './store-harness.ts'

after(removeDirectories)

async function refusedIn(fixture: string, changes: Partial<Application> = {}): Promise<RefusedLine[]> {
  const folder = newDirectory()
  const refused = [] as RefusedLine[]
  unpackData(fixture, folder)
  const onRefusedLine = (line: RefusedLine): void => void refused.push(line)
  const server = await open(join(folder, 'server-1'), { app: { ...app, ...changes, onRefusedLine } })
  await server.close()
  return refused
}

for (const fixture of oldData().filter((name) => /-(stopped|killed)$/.test(name)))
  test(`${fixture}: no stored line is refused`, async () => {
    assert.deepEqual(await refusedIn(fixture), [])
  })

for (const fixture of ['level-12-stopped', 'queues-1-killed']) {
  test(`${fixture}: a start reports the events that it refuses, and goes on`, async () => {
    const folds = new Map(app.folds).set('queues', { ...app.folds.get('queues')!, apply: () => 'bad_request' })
    assert.equal((await refusedIn(fixture, { folds }))[0]?.log, 'queues')
  })

  test(`${fixture}: a start reports the messages that its queues refuse`, async () => {
    const refused = await refusedIn(fixture, { watch: { ...app.watch!, apply: () => 'full' } })
    assert.equal(refused[0]?.log, 'publications')
  })
}

test('the log has the first refused line of each file and code', () => {
  const records: unknown[] = []
  const report = logRefusedLines({ error: (fields: unknown) => void records.push(fields) })
  for (const [n, code] of ['bad_request', 'not_found', 'not_found'].entries()) report({ log: 'queues', n, code })
  assert.deepEqual(records, [
    { file: 'queues.jsonl', position: 0, code: 'bad_request' },
    { file: 'queues.jsonl', position: 1, code: 'not_found' },
  ])
})
