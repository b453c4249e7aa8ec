/**
 * The code that `npm run sim:mutants` changes must still exist in the core. This test fails at once if a change to the core
 * moves it.
 */
import assert from 'node:assert/strict'
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { CAUGHT_BY_FILE, readCaughtBy, remember } from '../../sim/mutants/caught-by.ts'
import { applyMutant, MUTANTS } from '../../sim/mutants/mutants.ts'

test('every mutant changes one place of the compiled core', () => {
  for (const mutant of MUTANTS) {
    const source = readFileSync(new URL(`../../src/${mutant.file}`, import.meta.url), 'utf8')
    assert.notEqual(applyMutant(source, mutant), source, mutant.name)
  }
})

test('a mutant whose text is missing or occurs twice is reported', () => {
  const [mutant] = MUTANTS
  assert.throws(() => applyMutant('', mutant!), /occurs 0 times in core\/writes\/ordering\.js, not once/)
  assert.throws(() => applyMutant(mutant!.find.repeat(2), mutant!), /occurs 2 times/)
})

test('each mutant has a name of its own, and caught-by.json names only mutants that exist', () => {
  const names = new Set(MUTANTS.map(({ name }) => name))
  assert.equal(names.size, MUTANTS.length)
  const unknown = Object.keys(readCaughtBy(CAUGHT_BY_FILE)).filter((name) => !names.has(name))
  assert.deepEqual(unknown, [], '`npm run sim:mutants` drops them')
})

test('new seeds are remembered, others are kept, and unknown names are dropped, unless the file is only read', (t) => {
  const folder = mkdtempSync(join(tmpdir(), 'compasso-caught-by-'))
  t.after(() => rmSync(folder, { recursive: true }))
  const file = join(folder, 'caught-by.json')
  const [added, kept, moved] = ['ack before fsync', 'half is a quorum', 'quorum one less']
  const old = { [moved]: 3, [kept]: 4, gone: 5 }
  const found = { [moved]: 6, [added]: 7 }
  writeFileSync(file, JSON.stringify(old))
  assert.deepEqual(remember(file, found, true), [added, 'gone', moved])
  assert.deepEqual(readCaughtBy(file), old)
  assert.deepEqual(remember(file, found, false), [added, 'gone', moved])
  assert.equal(JSON.stringify(readCaughtBy(file)), JSON.stringify({ [added]: 7, [kept]: 4, [moved]: 6 }))
  assert.deepEqual(remember(file, found, false), [])
})
