import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Lease } from '../../../src/client/queues/lease/lease.ts'
import type { TakeReply } from '../../../src/client/queues/lease/types.ts'
import { Suspects } from '../../../src/client/queues/suspects.ts'

test('a suspect that hangs keeps its worker from other jobs for a minute only', (t) => {
  t.mock.timers.enable({ apis: ['setTimeout'] })
  let timeouts = 0
  const suspects = new Suspects(new Set(), () => timeouts++)
  const admit = (alone: boolean) => suspects.admit({ alone } as TakeReply, {} as Lease)
  assert.deepEqual([admit(true), admit(false)], [true, false])
  t.mock.timers.tick(60_000)
  assert.deepEqual([timeouts, admit(false)], [1, true])
})
