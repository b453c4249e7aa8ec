import assert from 'node:assert/strict'
import { test } from 'node:test'
import { isDeepStrictEqual } from 'node:util'
import * as fc from 'fast-check'
import {
  advance,
  copyUnusedSlots,
  createWindow,
  encodeWindow,
  findId,
  NO_OUTCOME,
  recorded,
  refusalOutcome,
  rememberId,
  SUCCESS,
} from '../../../src/core/writes/window.ts'

test('the window behaves like a list of the last positions (a slow, obviously right twin)', async () => {
  const position = fc.record({ id: fc.integer({ min: 0, max: 40 }).map(String), refused: fc.boolean() })
  await fc.assert(
    fc.property(fc.array(position, { maxLength: 400 }), fc.integer({ min: 1, max: 30 }), (positions, capacity) => {
      const window = createWindow(capacity)
      const twin: { id: string; outcome: number }[] = []
      positions.forEach(({ id, refused }, i) => {
        const expected = twin.slice(-capacity).find((one) => one.id === id)?.outcome ?? NO_OUTCOME
        assert.equal(findId(window, id), expected)
        const outcome = expected !== NO_OUTCOME ? NO_OUTCOME : refused ? 6 : SUCCESS
        advance(window, i + 1, outcome)
        twin.push({ id: outcome === NO_OUTCOME ? '' : id, outcome })
      })
    }),
    { numRuns: 500 },
  )
})

test('an event overrides a recorded refusal of its id, in whichever order they are read back', async () => {
  const REFUSED = recorded(refusalOutcome('unknown_channel'))
  const told = fc.record({ id: fc.integer({ min: 0, max: 9 }).map(String), isEvent: fc.boolean() })
  await fc.assert(
    fc.property(fc.array(told, { maxLength: 40 }), fc.iterator(fc.nat()), (all, chance) => {
      // As the order decides: an event has its effect once; a refusal is one while the id has no outcome at all.
      const twin = new Map<string, number>()
      const lines = all.map(({ id, isEvent }, i) => {
        const before = twin.get(id) ?? NO_OUTCOME
        const isFirst = isEvent ? before !== SUCCESS : before === NO_OUTCOME
        const outcome = isFirst ? (isEvent ? SUCCESS : REFUSED) : NO_OUTCOME
        if (isFirst) twin.set(id, outcome)
        return { id, n: i + 1, outcome }
      })
      const [inOrder, shuffled] = [createWindow(64), createWindow(64)]
      for (const { id, n, outcome } of lines) rememberId(inOrder, id, n, outcome)
      const mixed = lines.map((line) => ({ line, at: chance.next().value! })).sort((a, b) => a.at - b.at)
      for (const { line } of mixed) rememberId(shuffled, line.id, line.n, line.outcome)
      for (let id = 0; id < 10; id++) {
        const expected = twin.get(String(id)) ?? NO_OUTCOME
        assert.equal(findId(inOrder, String(id)), expected)
        assert.equal(findId(shuffled, String(id)), expected)
      }
      assert.deepEqual(shuffled.outcome, inOrder.outcome)
    }),
    { numRuns: 1000 },
  )
})

test('a million ids cost less than 40 MB', () => {
  const { hi, lo, outcome, table } = createWindow()
  assert.ok(hi.byteLength + lo.byteLength + outcome.byteLength + table.byteLength < 40e6)
})

test('unused slots get the hashes of an earlier window, which is read in small parts', () => {
  const [capacity, earlierSlots] = [300_000, 200_001]
  const [earlier, window] = [createWindow(capacity), createWindow(capacity)]
  for (let slot = 0; slot < capacity; slot++) {
    earlier.hi[slot] = slot + 1
    earlier.lo[slot] = 2 * slot + 1
    window.outcome[slot] = slot % 3 === 0 ? SUCCESS : NO_OUTCOME
  }
  earlier.outcome.fill(SUCCESS, 0, earlierSlots)
  window.hi.fill(7)
  window.lo.fill(7)
  const encoded = Buffer.concat(encodeWindow(earlier))
  const read = (from: number, to: number): Uint8Array => {
    assert.ok(to - from <= 1 << 20)
    return encoded.subarray(from, to)
  }
  copyUnusedSlots(window, { bytes: encoded.length, format: 1, read })
  for (const part of ['hi', 'lo'] as const) {
    const expected = earlier[part].map((hash, slot) => (slot % 3 === 0 ? 7 : slot < earlierSlots ? hash : 0))
    assert.ok(isDeepStrictEqual(window[part], expected), part)
  }
})

test('of an earlier window, only the parts with unused slots are read', () => {
  const [earlier, window] = [createWindow(300_000), createWindow(300_000)]
  earlier.outcome.fill(SUCCESS)
  earlier.hi.fill(5)
  window.outcome.fill(SUCCESS)
  window.outcome[7] = window.outcome[299_999] = NO_OUTCOME
  const encoded = Buffer.concat(encodeWindow(earlier))
  let readBytes = 0
  const read = (from: number, to: number): Uint8Array => {
    readBytes += to - from
    return encoded.subarray(from, to)
  }
  copyUnusedSlots(window, { bytes: encoded.length, format: 1, read })
  assert.deepEqual([window.hi[7], window.hi[8], window.hi[299_999], readBytes], [5, 0, 5, 16])
})
