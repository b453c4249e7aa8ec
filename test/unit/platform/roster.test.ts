import assert from 'node:assert/strict'
import { test } from 'node:test'
import { mergeRosters } from '../../../src/platform/net/roster.ts'
import { type RefStatus, readWhereabouts, type Whereabouts } from '../../../src/protocol/status.ts'

const whereabouts = (rank: number, life = 'a'): Whereabouts => {
  const endpoint = { peer: `tcp://10.0.0.${rank}:5560` }
  return { name: `server-${rank}`, rank, instance: `${rank}${life}`, endpoint, ref: 'r', keys: null } as Whereabouts
}

function roster(number: number, ranks: readonly number[]): RefStatus {
  const members = ranks.map((rank) => whereabouts(rank))
  const servers = members.map((member) => ({ ...member, alive: true, member: true }))
  return { cluster: 'c', view: { number, members }, total: 3, ranks: [1, 2, 3], servers } as unknown as RefStatus
}

test('the newest view counts, and a server that it lacks is listed if it was found', () => {
  const merged = mergeRosters([roster(4, [1, 2, 3]), null, roster(5, [2, 3])], [whereabouts(1), whereabouts(2)])!
  assert.equal(merged.view?.number, 5)
  assert.deepEqual(
    merged.servers.map(({ rank, member }) => `${rank} ${member}`),
    ['1 false', '2 true', '3 true'],
  )
})

test('a server that has started again replaces its earlier life, and is no member yet', () => {
  const [first] = mergeRosters([roster(4, [1, 2, 3])], [whereabouts(1, 'b')])!.servers
  assert.deepEqual([first?.instance, first?.member], ['1b', false])
})

test('there is no roster if no server has one', () => {
  assert.equal(mergeRosters([null], [whereabouts(1)]), null)
})

test('what another process answers at a health port is not taken for a server', () => {
  const good = whereabouts(1)
  assert.deepEqual(readWhereabouts(good), good)
  for (const value of [null, [], { error: 'x' }, { ...good, rank: 0 }, { ...good, endpoint: {} }, { ...good, keys: 1 }])
    assert.equal(readWhereabouts(value), null)
})
