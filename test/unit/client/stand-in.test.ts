/** What the renewer's thread sends for a blocked worker. e2e/queues/own-faults has real blocking handlers. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { StandIn } from '../../../src/client/queues/renewer/stand-in.ts'
import { waitFor } from '../../support/wait.ts'
import { fakeBroker } from './fake-broker.ts'

test('a take is repeated only after an extension is answered, because it could end that lease', async (t) => {
  const fake = await fakeBroker(({ service }) => (service === 'queue.extend' ? { status: 'OK', until: 0 } : null))
  const standIn = new StandIn({ brokers: [fake.url], credentials: undefined }, () => {})
  t.after(() => {
    standIn.note(['disconnect', 1], 0)
    fake.close()
  })
  const services = () => fake.bodies.flat().map(({ service }) => service)
  const lease = { queue: 'mail', lease: 7, leaseMs: 60_000, leftMs: 0, deadline: Number.POSITIVE_INFINITY }
  standIn.note(['keep', 1, lease, Date.now()], performance.now())
  standIn.note(['take', 1, 'the-take', { queue: 'mail', wait_ms: 60_000 }], 0)

  standIn.extendLeases(performance.now())
  standIn.followTakes(true, performance.now())
  await waitFor(() => !standIn.isBusy || services().length > 1, 'the answer to the extension')
  assert.deepEqual(services(), ['queue.extend'])

  standIn.followTakes(true, performance.now())
  await waitFor(() => services().includes('queue.take'), 'the repeated take')
})
