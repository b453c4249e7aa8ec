/** The public surface of this build, against the report in api/. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { contentsIn } from '../support/files.ts'
import { REPORT_FOLDER, readSurface } from '../support/surface/facts.ts'
import { compare, explainAdded, explainLost, record } from '../support/surface/report.ts'
import { temporaryFolder } from '../support/temporary.ts'

const surface = await readSurface()

test('the build keeps every promise in api/', () => {
  const { lost } = compare(REPORT_FOLDER, surface)
  assert.ok(lost.length === 0, explainLost(lost))
})

test('api/ lists everything that the build offers', () => {
  const { added } = compare(REPORT_FOLDER, surface)
  assert.ok(added.length === 0, explainAdded(added))
})

test('recording adds a new fact to the report', (t) => {
  const folder = temporaryFolder(t)
  record(folder, surface)
  const more = { ...surface, variables: [...surface.variables!, 'TEMPO'] }
  assert.deepEqual(record(folder, more), ['api/variables.txt: TEMPO'])
  assert.deepEqual(compare(folder, more), { lost: [], added: [] })
})

test('recording refuses to drop a fact or a whole part, and then changes nothing', (t) => {
  const folder = temporaryFolder(t)
  record(folder, surface)
  const before = contentsIn(folder)
  const renamed = surface.variables!.map((name) => (name === 'BOTS' ? 'ROBOTS' : name))
  assert.throws(() => record(folder, { ...surface, variables: renamed }), /^ {2}api\/variables\.txt: BOTS$/m)
  const { routes: _, ...withoutRoutes } = surface
  assert.throws(() => record(folder, withoutRoutes), /^ {2}api\/routes\.txt: HTTP port: POST \/rpc$/m)
  assert.deepEqual(contentsIn(folder), before)
})
