import assert from 'node:assert/strict'
import { createHash } from 'node:crypto'
import { test } from 'node:test'
import { storeSong } from '../../../src/amqp/services/course/songs.ts'

const KNOWN = { songs: 77, digest: '56fdccc2a52ab0d4' }

test('every song keeps its id', () => {
  const tracks = Array.from({ length: KNOWN.songs + 1 }, (_, index) => storeSong({ id: BigInt(index + 1) }).track)
  const next = tracks.pop()!
  assert.equal(
    createHash('sha256').update(tracks.join()).digest('hex').slice(0, 16),
    KNOWN.digest,
    'clients have stored these ids: move new tracks to the end of NUMBERED in src/amqp/services/course/songs.ts',
  )
  assert.match(next, /^external:/, 'there are new songs: update KNOWN')
})
