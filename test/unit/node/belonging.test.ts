/** Who belongs together, and who stops. */
import assert from 'node:assert/strict'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { tryBelonging } from '../../../sim/careless/belonging.ts'
import { notedCluster } from '../../../src/platform/process/cluster-note.ts'
import { guessCluster, judgeNode, mayConnect, UNDECIDED } from '../../../src/protocol/belonging.ts'
import { foundOn, restoredIdentity } from '../../../src/protocol/restored.ts'

const judge = (cluster: string, others: string[], isNewcomer: boolean): string =>
  judgeNode({ cluster, isNewcomer, lone: null }, others)

test('drawn mistakes mislead no process that can know better', () => {
  for (let seed = 1; seed <= 10; seed++) assert.deepEqual(tryBelonging(seed), [])
})

test('the note of a cluster is one line, and a torn one counts as none', (t) => {
  assert.equal(notedCluster(join(import.meta.dirname, '../../../../test/vectors/notes-1')), 'e58d96631244-r17')
  const folder = mkdtempSync(join(tmpdir(), 'compasso-note-'))
  t.after(() => rmSync(folder, { recursive: true }))
  for (const [text, cluster] of [['e58d96631244-r17\n', 'e58d96631244-r17'], ['e58d'], ['\0\0\n'], ['']]) {
    writeFileSync(join(folder, '.cluster'), text!)
    assert.equal(notedCluster(folder), cluster)
  }
})

test('an undecided process talks only to those with its ref, and to older releases', () => {
  const others = ['a', `${UNDECIDED}2`, `${UNDECIDED}1`, '']
  assert.deepEqual(
    others.map((other) => mayConnect(`${UNDECIDED}1`, other)),
    [false, false, true, true],
  )
})

test('only a majority with one cluster stops a node', () => {
  assert.equal(judge('a', ['b', 'b'], false), 'stop')
  for (const others of [['b'], ['b', ''], ['b', 'c'], ['a', 'b'], ['b', 'b', 'a'], ['b', 'b', '', '']])
    assert.equal(judge('a', others, false), 'go', others.join())
})

test('a newcomer waits while it is contradicted, but a cluster of one can grow', () => {
  assert.equal(judge('a', ['b', ''], true), 'wait')
  assert.equal(judge('a', ['b', 'a'], true), 'go')
  assert.equal(judge('a', ['', ''], true), 'go')
  assert.equal(judge('', ['a', 'b'], true), 'wait')
  assert.equal(judge('', ['a', 'a'], true), 'go')
})

test('a restored folder fits only the cluster that was founded on its backup', () => {
  const restored = restoredIdentity('a', 'abc', { position: 1, views: 1 })
  const founded = foundOn(restored, 'b')
  assert.equal(judge(restored, ['a', 'a'], true), 'stop')
  assert.equal(judge(restored, [founded, founded], true), 'go')
  assert.equal(judge('a', [restored, restored], true), 'go')
})

test('a process without folder and ref takes only an undisputed cluster', () => {
  assert.deepEqual([[], [''], ['a', ''], ['a', 'b']].map(guessCluster), [null, '', 'a', null])
})
