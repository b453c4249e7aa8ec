/** Every test and mutant runs in its turn, and a run stays within its budget. */
import assert from 'node:assert/strict'
import { existsSync, readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { ROOT, SUITES, suiteOf, testFiles } from '../../runner/files.ts'
import { ofFolders, sourceOf, TESTS_OF } from '../../runner/folders.ts'
import { chooseRun } from '../../runner/rotation.ts'
import {
  BUDGETS,
  costOfAll,
  listedIn,
  parseTable,
  partOf,
  readTable,
  shardsOf,
  withCosts,
} from '../../runner/shards.ts'
import { lacksCommit } from '../../support/fixtures/old-build.ts'
import { NEWEST_RELEASE } from '../../support/fixtures/releases.ts'

const names = testFiles()
const table = readTable()
const hasRelease = !lacksCommit(NEWEST_RELEASE.commit)

test('every test file and every mutant belongs to npm test, the core or a shard', () => {
  for (const name of names) {
    assert.ok(SUITES.includes(suiteOf(name)), `${name} is in none of the folders ${SUITES}`)
    assert.ok(partOf(table, name), `${name} has no shard: node scripts/test.mjs ${suiteOf(name)} ${name}.test --record`)
  }
  for (const name of table.keys())
    if (suiteOf(name) !== 'released' || hasRelease)
      assert.ok(names.includes(name), `test/shards.txt lists ${name}, which is gone`)
})

test('the core and each shard keep to their budgets', () => {
  for (const part of ['core' as const, ...shardsOf(table)]) {
    const excess = costOfAll(table, listedIn(table, part)) - (part === 'core' ? BUDGETS.core : BUDGETS.shard)
    assert.ok(
      excess <= 0,
      `part ${part} of test/shards.txt costs ${excess} too much: move a file to another or a new shard`,
    )
  }
})

test('the shards are numbered without gaps, and .ci/shard names one', () => {
  const shards = shardsOf(table)
  assert.equal(shards.at(-1), shards.length)
  assert.ok(shards.includes(Number(readFileSync(join(ROOT, '.ci', 'shard'), 'utf8'))))
})

test("npm test does a job, and the core has Compose, kills, the upgrade, a backup, RabbitMQ's place, the kept seeds and a released test", () => {
  assert.equal(partOf(table, 'e2e/first-job'), 'quick')
  for (const name of [
    'docker/compose',
    'e2e/faults/kills',
    'e2e/operating/rolling-upgrade',
    'e2e/backup/copying',
    'docker/rabbitmq-image',
    'sim/seeds',
    'released/e2e/queues/workflow-handle',
  ])
    assert.equal(partOf(table, name), 'core', name)
})

test('a table may be saved in any way, and a wrong line is named', () => {
  assert.deepEqual(
    parseTable('\ufeff# a note\r\ncore\t5  e2e/a \r\n\r\n2 7 e2e/b'),
    parseTable('core 5 e2e/a\n2 7 e2e/b\n'),
  )
  assert.throws(() => parseTable('soak 5 e2e/a'), /but found "soak 5 e2e\/a"/)
  assert.throws(() => parseTable('1 5 e2e/a\n2 5 e2e/a'), /e2e\/a twice/)
})

test('a new file joins the cheapest shard, or begins one, and moves no other', () => {
  const costs = new Map(Object.entries({ 'e2e/a': 30, 'e2e/small': 5, 'e2e/large': BUDGETS.shard, 'unit/new': 1 }))
  assert.deepEqual(
    withCosts(parseTable('1 10 e2e/a\n2 20 e2e/b\n2 90 e2e/gone'), ['e2e/b', ...costs.keys()], costs),
    parseTable(`1 30 e2e/a\n2 20 e2e/b\n2 5 e2e/small\n3 ${BUDGETS.shard} e2e/large`),
  )
})

test('every folder of the product has tests, and the table of folders names only what exists', () => {
  for (const entry of readdirSync(join(ROOT, 'src'), { withFileTypes: true }))
    assert.ok(
      !entry.isDirectory() || Object.keys(TESTS_OF).some((path) => path.startsWith(`src/${entry.name}/`)),
      entry.name,
    )
  for (const path of [...Object.keys(TESTS_OF), ...names.map(sourceOf)]) assert.ok(existsSync(join(ROOT, path)), path)
  for (const one of Object.values(TESTS_OF).flat())
    assert.ok(
      names.some((name) => name.startsWith(one)),
      one,
    )
})

test('a change chooses the tests and the mutants of its folder', () => {
  const some = ['e2e/backup/a', 'e2e/console/a', 'mutants/maintenance/backup/a', 'mutants/core/a']
  assert.deepEqual(ofFolders(some, ['src/maintenance/backup/b.ts']), ['e2e/backup/a', 'mutants/maintenance/backup/a'])
  assert.deepEqual(ofFolders(some, ['test/e2e/console/helper.ts', 'README.md']), ['e2e/console/a'])
})

test('a run takes the core, its shard, and as much of a change as fits, changed tests first', () => {
  const small = parseTable(`quick 9 e2e/q\ncore ${BUDGETS.run - 100} e2e/c\n1 10 e2e/backup/own
    2 70 e2e/edited\n2 30 e2e/backup/long\n2 10 e2e/backup/short\n2 1 e2e/other`)
  assert.deepEqual(chooseRun(small, 1, []), { names: ['e2e/c', 'e2e/backup/own'], left: [] })
  assert.deepEqual(chooseRun(small, 1, ['src/maintenance/backup/a.ts', 'test/e2e/edited.test.ts']), {
    names: ['e2e/c', 'e2e/backup/own', 'e2e/edited', 'e2e/backup/short'],
    left: ['e2e/backup/long'],
  })
})

test("an edited test brings the release's version of it, and a change of the product those of its folder", () => {
  const small = parseTable('1 1 e2e/a\n2 1 e2e/b\n2 2 released/e2e/b\n2 3 released/e2e/backup/c\n2 4 released/e2e/d')
  assert.deepEqual(chooseRun(small, 1, ['test/e2e/b.test.ts']).names, ['e2e/a', 'e2e/b', 'released/e2e/b'])
  assert.deepEqual(chooseRun(small, 1, ['src/maintenance/backup/a.ts']).names, ['e2e/a', 'released/e2e/backup/c'])
})
