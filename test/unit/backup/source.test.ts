import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type Answered, chooseSources } from '../../../src/backup/source.ts'

const server = (url: string, state: string, number: number, clock: number): Answered =>
  ({ url, status: { state, clock, view: { number, nonce: 'n', quorum: 2 } } }) as Answered

test('a source must order up to the highest clock of a quorum of one view', () => {
  const all = [server('left out', 'installed', 4, 10), server('b', 'installed', 5, 20), server('c', 'installed', 5, 90)]
  assert.deepEqual(chooseSources(all), { sources: all.slice(1), after: 90 })
})

test('servers of different views, or in a view change, are no quorum', () => {
  const all = [server('a', 'installed', 4, 10), server('b', 'installed', 5, 20), server('c', 'frozen', 5, 90)]
  assert.deepEqual(chooseSources(all).sources, [])
})
