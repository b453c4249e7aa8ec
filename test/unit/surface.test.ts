/** The public surface of this build, against the report in api/. */
import assert from 'node:assert/strict'
import { existsSync, readdirSync, readFileSync } from 'node:fs'
import { basename, join } from 'node:path'
import { test } from 'node:test'
import { EXCEPTIONS } from '../released/exceptions.ts'
import { contentsIn } from '../support/files.ts'
import { REPORT_FOLDER, readSurface } from '../support/surface/facts.ts'
import {
  compare,
  explainAdded,
  explainLost,
  explainRequired,
  record,
  recordRemoval,
} from '../support/surface/report.ts'
import { temporaryFolder } from '../support/temporary.ts'
import { requireUpgradeStep, UPGRADE_STEPS } from '../support/upgrade-steps.ts'

const surface = await readSurface()

test('the build keeps every promise in api/', () => {
  const { lost } = compare(REPORT_FOLDER, surface)
  assert.ok(lost.length === 0, explainLost(lost))
})

test('no exported type has a new required member', () => {
  const { required } = compare(REPORT_FOLDER, surface)
  assert.ok(required.length === 0, explainRequired(required))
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
  assert.deepEqual(compare(folder, more), { lost: [], added: [], required: [] })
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

test('each removal, and each released test that it breaks, has its upgrade step in the changelog', () => {
  const folder = join(REPORT_FOLDER, 'removed')
  const removals = existsSync(folder) ? readdirSync(folder).map((name) => basename(name, '.txt')) : []
  for (const step of [...removals, ...EXCEPTIONS.flatMap((one) => ('step' in one ? one.step : []))])
    assert.doesNotThrow(() => requireUpgradeStep(step))
})

test('a removal is recorded only under an upgrade step, and only for the facts that it names', (t) => {
  const folder = temporaryFolder(t)
  record(folder, { ...surface, variables: [...surface.variables!, 'TEMPO', 'TONE'] })
  assert.throws(() => recordRemoval(folder, surface, 'tempo', /TEMPO/), /CHANGELOG\.md has no upgrade step #tempo/)
  const [step] = UPGRADE_STEPS
  if (step === undefined) return
  recordRemoval(folder, surface, step, /TEMPO/)
  assert.equal(readFileSync(join(folder, 'removed', `${step}.txt`), 'utf8'), 'api/variables.txt: TEMPO\n')
  assert.deepEqual(compare(folder, surface).lost, ['api/variables.txt: TONE'])
})

/** The surface of an earlier build, which lacks some facts of the library. */
const without = (facts: RegExp): typeof surface => ({
  ...surface,
  library: surface.library!.filter((fact) => !facts.test(fact)),
})

for (const [what, facts, required] of [
  ['a new required field', /^Job\b.*\bisLast\b/, 'Job requires isLast'],
  ['a new required field that may be undefined', /^Job(\.| requires )key\b/, 'Job requires key'],
  ['a new method', /^Queue\b.*\bpurge\b/, 'Queue requires purge'],
  ['a new field of an inner type', /^JobStatus\.history\b.*\bevent\b/, 'JobStatus.history[] requires event'],
  ['a field that is no longer optional', /^Job requires meta$/, 'Job requires meta'],
] as const)
  test(`${what} fails the check, and cannot be recorded`, (t) => {
    const folder = temporaryFolder(t)
    record(folder, without(facts))
    const before = contentsIn(folder)
    assert.deepEqual(compare(folder, surface).required, [`api/library.txt: ${required}`])
    assert.throws(() => record(folder, surface), /a new type that extends the old one/)
    assert.deepEqual(contentsIn(folder), before)
  })

test('an optional member can be recorded, and so can a new type that stands in for the one that it extends', (t) => {
  const folder = temporaryFolder(t)
  record(folder, without(/waitForQueue|NewJob/))
  assert.ok(record(folder, surface).includes('api/library.txt: NewJob requires payload'))
  assert.ok(surface.library!.includes('Queue.addMany(1)[]: SendOptions'))
})
