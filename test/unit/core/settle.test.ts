import assert from 'node:assert/strict'
import { test } from 'node:test'
import { recover } from '../../../src/core/restart/recovery.ts'
import { settleOrder } from '../../../src/core/restart/settle.ts'
import { createApplication } from '../../../src/services/index.ts'
import { emptyFound } from '../../support/empty-disk.ts'

test('the order of a stopped cluster ends although its highest record seals an event that was dropped', () => {
  const app = createApplication()
  const [dropper, other] = [1, 2].map(() => recover(app, emptyFound(app, 1000)).restored)
  dropper!.installed = { view: { number: 2, members: [] }, position: 0, seals: { 'server-3@1': 1 } } as never
  const { position, lines } = settleOrder(app, other!, [dropper!, other!])
  assert.deepEqual([position, lines.size], [0, 0])
})
