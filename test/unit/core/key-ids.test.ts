/** Which id the event of a key's write gets. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { eventIdOf, SCOPES_BEGIN } from '../../../src/core/writes/key-ids.ts'
import { createWindow, rememberId, SUCCESS } from '../../../src/core/writes/window.ts'
import { scopeOfKey } from '../../../src/protocol/id-scope.ts'
import { LEVELS } from '../../../src/protocol/levels.ts'
import { requestOf, startReplicas } from './replicas.ts'

/** Stored lines have this form, so it must never change. */
const OWN = '~f9d50fecf10fb59b-Korder'

function idAfter(positions: Record<string, number>, level: number = LEVELS.workflows, underWay = ''): string {
  const window = createWindow(20_000)
  for (const [id, position] of Object.entries(positions)) rememberId(window, id, position, SUCCESS)
  const engine = { window, position: Math.max(0, ...Object.values(positions)), state: { level } }
  return eventIdOf(engine, scopeOfKey('shop'), 'order', (id) => id === underWay)
}

test('an id belongs to its key only from the level on', () => {
  assert.deepEqual([idAfter({}, LEVELS.fences), idAfter({})], ['order', OWN])
})

test('an id stays shared if its event may have been made before the rise', () => {
  for (const order of [1, 10_002]) assert.equal(idAfter({ [SCOPES_BEGIN]: 2, order }), 'order')
  assert.equal(idAfter({ [SCOPES_BEGIN]: 2 }, LEVELS.workflows, 'order'), 'order')
})

test('otherwise a write without a key does not use up the id', () => {
  assert.equal(idAfter({ order: 1 }), OWN)
  assert.equal(idAfter({ [SCOPES_BEGIN]: 2, order: 10_003 }), OWN)
  assert.equal(idAfter({ [SCOPES_BEGIN]: 2, [OWN]: 3, order: 4 }), OWN)
})

test('the longest id counts once for each key, when all servers take it at the same moment', () => {
  const { servers, ask, pass } = startReplicas(3)
  for (const { replica } of servers) Object.assign(replica.state as object, { level: LEVELS.workflows })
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
