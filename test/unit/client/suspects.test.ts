import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Lease } from '../../../src/client/queues/lease/lease.ts'
import type { Taken } from '../../../src/client/queues/lease/types.ts'
import { Suspects } from '../../../src/client/queues/suspects.ts'

test('a suspect that hangs keeps its worker from other jobs for a minute only', (t) => {
  t.mock.timers.enable({ apis: ['setTimeout'] })
  let calls = 0
  const suspects = new Suspects(new Set(), () => calls++)
  const admit = (alone: boolean) => suspects.admit({ alone } as Taken, {} as Lease)
  assert.deepEqual([admit(true), admit(false)], [true, false])
  t.mock.timers.tick(60_000)
  assert.deepEqual([calls, admit(false)], [1, true])
})
