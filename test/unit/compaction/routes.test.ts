import assert from 'node:assert/strict'
import { test } from 'node:test'
import { History } from './history.ts'

test('an erasure leaves nothing of a removed route, and the snapshot keeps the others', () => {
  const history = new History()
  const set = (name: string, value: unknown) =>
    history.add('routes', { op: 'set', now: history.time, channel: 'inbox', routes: [{ name, value }] })
  history.add('channels', { channel: 'inbox' })
  set('a', { key: 'ana@example.org' })
  set('b', { key: 'still.bound' })
  set('a', null)
  history.event('erase', { kind: 'message', message: history.publish('inbox', 1)[0] })
  history.cut()
  assert.deepEqual(history.traces('ana@example.org'), [])
  assert.deepEqual([history.stored('routes'), history.traces('still.bound').length], [[], 1])
  assert.equal(history.state.storage.receipts[0]!.lines, 1)
})
