/** The brokers and proxies of a server under Compose, if an override file names some outside the project. */
import assert from 'node:assert/strict'
import { Resolver } from 'node:dns/promises'
import { test } from 'node:test'
import { setImmediate as tick } from 'node:timers/promises'
import { followInstances } from '../../../src/server/instances.ts'

test('a server under Compose uses a URL as it is, unless it names a service', async (t) => {
  const urls = ['ipc:///tmp/back', 'tcp://127.0.0.2:5556', 'tcp://[::1]:5556', 'tcp://b.test:5556', 'tcp://localhost:1']
  const resolver = Object.assign(new Resolver(), { resolve4: async () => [] })
  const told: (readonly string[])[] = []
  t.after(followInstances([...urls, 'tcp://broker:5556'], (found) => told.push(found), resolver))
  await tick()
  assert.deepEqual(told, [urls])
})
