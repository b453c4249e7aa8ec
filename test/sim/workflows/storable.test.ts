/** A value that cannot be stored is a mistake in the program, which must not look like work that has failed. */
import '../../../sim/virtual/seam.ts'
import assert from 'node:assert/strict'
import { setTimeout as sleep } from 'node:timers/promises'
import type { Queue, WorkflowContext } from '../../../src/client/client.ts'
import { numbers, workflowTest } from './scene.ts'

type Place = (job: WorkflowContext, value: unknown, steps: Queue, effects: string[]) => unknown

const PLACES: Record<string, Place> = {
  'the value of a run': (job, value, _, effects) => job.run('charge', () => effects.push('charge') && value),
  'the payload of a step': (job, value, steps) => job.step('ship', steps, value),
  'the next payload': (job, value) => job.payload ?? job.beginAgain(value),
  'the result': (_, value) => value,
}

const VALUES: Record<string, unknown> = {
  'the library': new Set(),
  'the servers': numbers(50).reduce<unknown>((inner) => [inner], 0),
}

for (const [place, use] of Object.entries(PLACES))
  for (const [refuser, refused] of Object.entries(VALUES))
    workflowTest(`${place}, refused by ${refuser}, reaches no catch, and waits for a retry`, async (scene) => {
      const [trips, charges, steps] = [await scene.flows('trips'), await scene.flows('charges'), await scene.queue('s')]
      const effects: string[] = []
      const refund = (job: WorkflowContext) => job.run('refund', () => void effects.push('refund'))
      let value = refused
      steps.work(({ payload }) => payload)
      charges.work({ onError() {} }, (job) => (async () => use(job, value, steps, effects))().catch(() => refund(job)))
      trips.work((job) => job.step('pay', scene.client.workflow('charges'), null).catch(() => refund(job)))
      const trip = await trips.add(null)
      await sleep(5000)
      const { n, diverged, error } = (await scene.client.call('queue.jobs', { queue: 'charges' })).jobs[0]!
      const once = place === 'the value of a run' ? ['charge'] : []
      assert.deepEqual([diverged, effects], [true, once])
      assert.match(error!, /cannot be stored/)
      value = 'paid'
      await scene.retry('charges', n)
      assert.deepEqual([await trip.result(), effects], ['paid', [...once, ...once]])
    })
