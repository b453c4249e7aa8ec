import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type Answered, chooseSources } from '../../../src/maintenance/backup/source.ts'

const server = (rank: number, state: string, number: number, clock: number): Answered =>
  ({ url: `tcp://server-${rank}`, status: { rank, state, clock, view: { number, nonce: 'n', quorum: 2 } } }) as Answered

test('a source must order up to the highest clock of a quorum of one view', () => {
  const all = [server(1, 'installed', 4, 10), server(2, 'installed', 5, 20), server(3, 'installed', 5, 90)]
  assert.deepEqual(chooseSources(all), { sources: all.slice(1), after: 90 })
})

test('servers of different views, or in a view change, are no quorum', () => {
  const all = [server(1, 'installed', 4, 10), server(2, 'installed', 5, 20), server(3, 'frozen', 5, 90)]
  assert.deepEqual(chooseSources(all).sources, [])
})

test("a server that has got a dead one's address answers twice, and counts once", () => {
  assert.deepEqual(chooseSources([server(2, 'installed', 5, 20), server(2, 'installed', 5, 21)]).sources, [])
})
