/** Who belongs together, and who stops. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { guessCluster, judgeNode, mayConnect, UNDECIDED } from '../../../src/protocol/belonging.ts'
import { foundOn, restoredIdentity } from '../../../src/protocol/restored.ts'

test('an undecided process talks only to those with its ref, and to older releases', () => {
  const others = ['a', `${UNDECIDED}2`, `${UNDECIDED}1`, '']
  assert.deepEqual(
    others.map((other) => mayConnect(`${UNDECIDED}1`, other)),
    [false, false, true, true],
  )
})

test('only a majority with one cluster stops a node', () => {
  assert.equal(judgeNode('a', ['b', 'b'], false), 'stop')
  for (const others of [['b'], ['b', ''], ['b', 'c'], ['a', 'b'], ['b', 'b', 'a'], ['b', 'b', '', '']])
    assert.equal(judgeNode('a', others, false), 'go', others.join())
})

test('a newcomer waits while it is contradicted, but a cluster of one can grow', () => {
  assert.equal(judgeNode('a', ['b', ''], true), 'wait')
  assert.equal(judgeNode('a', ['b', 'a'], true), 'go')
  assert.equal(judgeNode('a', ['', ''], true), 'go')
  assert.equal(judgeNode('', ['a', 'b'], true), 'wait')
  assert.equal(judgeNode('', ['a', 'a'], true), 'go')
})

test('a restored folder fits only the cluster that was founded on its backup', () => {
  const restored = restoredIdentity('a', 'abc', { position: 1, views: 1 })
  const founded = foundOn(restored, 'b')
  assert.equal(judgeNode(restored, ['a', 'a'], true), 'stop')
  assert.equal(judgeNode(restored, [founded, founded], true), 'go')
  assert.equal(judgeNode('a', [restored, restored], true), 'go')
})

test('a process without folder and ref takes only an undisputed cluster', () => {
  assert.deepEqual([[], [''], ['a', ''], ['a', 'b']].map(guessCluster), [null, '', 'a', null])
})
