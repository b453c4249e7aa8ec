import assert from 'node:assert/strict'
import { test } from 'node:test'
import { History } from './history.ts'

/** Erases a message after a binding was removed, and while another stays. */
function eraseAt(level: number): History {
  const history = new History(level)
  const set = (name: string, value: unknown) =>
    history.add('routes', { op: 'set', now: history.time, channel: 'inbox', routes: [{ name, value }] })
  history.add('channels', { channel: 'inbox' })
  set('a', { key: 'ana@example.org' })
  set('b', { key: 'still.bound' })
  set('a', null)
  history.event('erase', { kind: 'message', message: history.publish('inbox', 1)[0] })
  history.cut()
  return history
}

test('an erasure leaves nothing of a removed route, and the snapshot keeps the others', () => {
  const history = eraseAt(12)
  assert.deepEqual(history.traces('ana@example.org'), [])
  assert.deepEqual([history.stored('routes'), history.traces('still.bound').length], [[], 1])
  assert.equal(history.state.storage.receipts[0]!.lines, 1)
})

test('below level 12, the lines of routes stay', () => {
  assert.equal(eraseAt(11).stored('routes').length, 3)
})
