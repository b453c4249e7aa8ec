/** Which id the event of a key's write gets. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { eventIdOf } from '../../../src/core/writes/key-ids.ts'
import { SCOPES_BEGIN } from '../../../src/core/writes/upgrade/shared-ids.ts'
import { createWindow, rememberId, SUCCESS } from '../../../src/core/writes/window.ts'
import { scopeOfKey } from '../../../src/protocol/id-scope.ts'
import { requestOf, startReplicas } from './replicas.ts'

/** Stored lines have this form, so it must never change. */
const OWN = '~f9d50fecf10fb59b-Korder'

function idAfter(positions: Record<string, number>): string {
  const window = createWindow(100)
  for (const [id, position] of Object.entries(positions)) rememberId(window, id, position, SUCCESS)
  const position = Math.max(0, ...Object.values(positions))
  return eventIdOf({ window, position }, { id: 'order', scope: scopeOfKey('shop') })
}

test('an id belongs to its key', () => assert.equal(idAfter({}), OWN))

test('an id from before the rise stays shared', () => {
  assert.equal(idAfter({ order: 1, [SCOPES_BEGIN]: 2 }), 'order')
})

test('a later write without a key does not use up the id', () => {
  assert.equal(idAfter({ order: 1 }), OWN)
  assert.equal(idAfter({ [SCOPES_BEGIN]: 2, order: 3 }), OWN)
})

test('the longest id counts once for each key, when all servers take it at the same moment', () => {
  const { servers, ask, pass } = startReplicas(3)
  for (const { rank } of servers)
    for (const user of ['billing', 'shop'])
      ask(rank, {
        ...requestOf('i'.repeat(64), 'publish', { user, channel: 'samba', message: 'olá' }),
        scope: scopeOfKey(user),
      })
  for (let turn = 0; turn < 3; turn++) pass(100)
  for (const { files } of servers)
    assert.deepEqual(
      files.get('publications')!.map((line) => JSON.parse(line).user),
      ['billing', 'shop'],
    )
})
