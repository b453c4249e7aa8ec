/** A TypeScript worker loses no work, and says why, if it cannot read the promises or signals of its runtime. */
import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { test } from 'node:test'
import { connect } from '../../../src/client/client.ts'
import { startCluster } from '../../support/cluster/cluster.ts'
import { watch } from '../processes/broker-harness.ts'

const LIBRARY = new URL('../../../src/client/client.js', import.meta.url).href

const UNKNOWN = /does not recognise the promises or signals of this runtime/

/** `fates` are those of the handler that begins a wait, the one that shares it, and one that only works. */
const CLOSINGS: Record<string, { change: string; fates: string[] }> = {
  'its own hooks': { change: '', fates: ['waiting', 'waiting', 'done'] },
  'hooks that throw': {
    change: `v8.promiseHooks.createHook = v8.promiseHooks.onBefore = () => { throw new Error('not implemented') }`,
    fates: ['waiting', 'waiting', 'waiting'],
  },
  'hooks that do nothing': {
    change: 'v8.promiseHooks.createHook = v8.promiseHooks.onBefore = () => {}',
    fates: ['waiting', 'waiting', 'waiting'],
  },
  'hooks that report only new promises': {
    change: `const { createHook } = v8.promiseHooks
      v8.promiseHooks.createHook = ({ init }) => createHook({ init })`,
    fates: ['waiting', 'waiting', 'waiting'],
  },
  'signals that hide their state': {
    change: `const list = Object.getOwnPropertySymbols
      Object.getOwnPropertySymbols = (value) => (value instanceof AbortSignal ? [] : list(value))`,
    fates: ['waiting', 'waiting', 'waiting'],
  },
}

const closingProgramOf = (change: string): string => `import v8 from 'node:v8'
  import { setTimeout as sleep } from 'node:timers/promises'
  ${change}
  const { connect } = await import(${JSON.stringify(LIBRARY)})
  const [broker, queue] = process.argv.slice(1)
  const client = connect({ broker })
  const idle = await client.queue('idle').add(null)
  let shared, release, begun = 0
  const released = new Promise((resolve) => (release = resolve))
  client.work(queue, { concurrency: 3 }, async ({ payload }) => {
    if (++begun === 3) process.emit('begun')
    if (payload === 'works') return released
    shared ??= idle.result().finally(() => setTimeout(release, 100))
    try {
      return await shared
    } catch {
      return 'half'
    }
  })
  await new Promise((resolve) => process.once('begun', () => setImmediate(resolve)))
  await client.close()
  // The worker removes its last hook within a second.
  await sleep(1500)`

test('close() counts no half-done work in a runtime', { concurrency: true }, async (t) => {
  const cluster = await startCluster({ servers: 1 })
  const client = connect({ broker: cluster.config.brokerUrls })
  t.after(() => client.close(0).then(() => cluster.stop()))
  await cluster.ready
  await client.queue('idle').set()

  const checks = Object.entries(CLOSINGS).map(([name, { change, fates }], index) =>
    t.test(`with ${name}`, async (t) => {
      const queue = client.queue(`mails-${index}`)
      await queue.set()
      const jobs = await queue.addMany(['begins', 'shares', 'works'].map((payload) => ({ payload })))
      const program = closingProgramOf(change)
      const words = ['--input-type=module', '--eval', program, cluster.config.brokerUrls[0]!, queue.name]
      const { child, output } = watch(spawn(process.execPath, words))
      t.after(() => child.kill('SIGKILL'))
      const [code] = await once(child, 'close')
      assert.equal(code, 0, output())
      assert.deepEqual(await Promise.all(jobs.map(async ({ n }) => (await queue.get(n))?.state)), fates)
      assert.equal(UNKNOWN.test(output()), change !== '', output())
    }),
  )
  await Promise.all(checks)
})
