/** C4: a chain whose first event is turned down for now is sent again with the same ids. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { createBufferedEvent } from '../../../src/core/records/event.ts'
import { REFUSALS } from '../../../src/core/records/lines.ts'
import { followUpPrefix, isOrphan, ORPHAN } from '../../../src/core/writes/chains.ts'
import { assignPosition } from '../../../src/core/writes/ordering.ts'
import { createWindow } from '../../../src/core/writes/window.ts'
import type { ErrorCode } from '../../../src/protocol/errors.ts'
import { LEVELS } from '../../../src/protocol/levels.ts'
import { app } from '../queues/harness.ts'

function begin(level: number) {
  const replica = { app, state: { level }, window: createWindow(16), digest: { hi: 0, lo: 0 }, position: 0 }
  const order = (log: string, id: string, code: ErrorCode | null): string => {
    const event = createBufferedEvent(1, log, id, Buffer.alloc(0), 0, 0)
    return assignPosition(replica, event, 1, 1, () => (isOrphan(replica.window, event) ? ORPHAN : code)) ?? 'counts'
  }
  const orderChain = (code: ErrorCode | null): string[] => [
    order('queues', 'request', code),
    order('channels', `${followUpPrefix('request')}0`, null),
  ]
  return { order, orderChain }
}

test('the follow-up of a retry counts, and only once', () => {
  const { orderChain } = begin(LEVELS.retriedChains)
  assert.deepEqual(orderChain('unavailable'), ['unavailable', 'duplicate'])
  assert.deepEqual(orderChain(null), ['counts', 'counts'])
  assert.deepEqual(orderChain(null), ['duplicate', 'duplicate'])
})

test('so it does if another server has recorded a refusal of the request', () => {
  const { order, orderChain } = begin(LEVELS.retriedChains)
  order(REFUSALS, 'request', 'full')
  orderChain('unavailable')
  assert.deepEqual(orderChain(null), ['counts', 'counts'])
})

test('the follow-up of a final refusal is an orphan, and so is any at the level of the last release', () => {
  assert.deepEqual(begin(LEVELS.retriedChains).orderChain('full'), ['full', ORPHAN])
  assert.deepEqual(begin(LEVELS.retriedChains - 1).orderChain('unavailable'), ['unavailable', ORPHAN])
})
