/** A TypeScript worker keeps its slot, and says why, if it cannot read the promises of its runtime. */
import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { test } from 'node:test'
import { connect } from '../../../src/client/client.ts'
import { startCluster, waitFor } from '../../support/cluster/cluster.ts'
import { watch } from '../processes/broker-harness.ts'

const LIBRARY = new URL('../../../src/client/client.js', import.meta.url).href
/** Less than the minute after which a worker reports any job that keeps its slot. */
const LIMIT_MS = 45_000

/** Each changes the runtime before the library is loaded. */
const RUNTIMES: Record<string, { change: string; cause: RegExp }> = {
  'hooks that report only the first member of a combinator': {
    change: `const { createHook } = v8.promiseHooks
      v8.promiseHooks.createHook = (hooks) => {
        const { init } = hooks
        if (init === undefined || hooks.after === undefined) return createHook(hooks)
        let members = 0
        hooks.init = (promise, parent) => {
          const { stack } = new Error()
          if (!/Promise\\.then .*\\n.*\\.all /.test(stack)) members = /\\.all /.test(stack) ? members : 0
          else if (++members > 1) return
          init(promise, parent)
        }
        return createHook(hooks)
      }`,
    cause: /does not recognise the promises of this runtime/,
  },
  'stacks that cannot be read': { change: 'Object.freeze(Error)', cause: /freeze Error/ },
  'no hooks': { change: 'v8.promiseHooks.createHook = () => {}', cause: /has no promise hooks/ },
}

const programOf = (change: string): string => `import v8 from 'node:v8'
  ${change}
  const { connect } = await import(${JSON.stringify(LIBRARY)})
  const [broker, queue] = process.argv.slice(1)
  connect({ broker }).work(queue, async (job) => {
    console.log('begun')
    const [approver] = await Promise.all([job.waitFor('approval'), new Promise((done) => process.stdin.once('data', done))])
    return approver
  })`

test('a job keeps its slot in a runtime', async (t) => {
  const cluster = await startCluster({ servers: 1 })
  const client = connect({ broker: cluster.config.brokerUrls })
  t.after(() => client.close(0).then(() => cluster.stop()))
  await cluster.ready

  for (const [index, [name, { change, cause }]] of Object.entries(RUNTIMES).entries())
    await t.test(`with ${name}`, async (t) => {
      const queue = client.queue(`orders-${index}`)
      await queue.set()
      const job = await queue.add(null)
      const words = ['--input-type=module', '--eval', programOf(change), cluster.config.brokerUrls[0]!, queue.name]
      const { child, output } = watch(spawn(process.execPath, words))
      t.after(() => child.kill('SIGKILL'))
      await waitFor(() => output().includes('is not parked'), output, LIMIT_MS)
      assert.match(output(), cause)
      await queue.signal(job.n, 'approval', 'ana')
      child.stdin!.write('the work ends')
      assert.equal(await job.result(), 'ana')
      assert.equal(output().match(/begun/g)?.length, 1)
    })
})
