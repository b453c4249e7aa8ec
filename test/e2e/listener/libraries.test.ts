/** Real clients of RabbitMQ work on the listener unchanged. They share one cluster, and use it at the same time. */
import assert from 'node:assert/strict'
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, before, describe, it, type TestContext } from 'node:test'
import { type Cluster, startCluster } from '../../support/cluster/cluster.ts'
import { LIMIT_MS, librariesAreMissing, PACKAGES, PYTHON, ROOT, run, startCeleryWorker } from './libraries.ts'

const PROGRAMS = join(ROOT, 'test', 'e2e', 'listener', 'programs')

describe('libraries for RabbitMQ', { skip: librariesAreMissing(), concurrency: 2 }, () => {
  let cluster: Cluster
  let url: string

  before(async () => {
    cluster = await startCluster({ env: { AMQP_PORT: '5672', AMQP_MANAGEMENT_PORT: '5673' } })
    await cluster.ready
    url = `amqp://guest:guest@127.0.0.1:${cluster.config.amqpPort}`
  })
  after(() => cluster.stop())

  const placeWith = (env = {}) => ({ folder: PROGRAMS, env: { BROKER: url, ...env } })
  const reportOf = async (t: TestContext, program: string, place = placeWith()): Promise<unknown> =>
    JSON.parse(await run(t, [PYTHON, program], place))

  // On classic queues the worker holds a delayed task. On quorum queues, 3 s are 2 s in one queue and 1 s in the next.
  const delays = { classic: [], quorum: ['celery_delayed_0', 'celery_delayed_1'] }
  for (const [type, countdown] of Object.entries(delays))
    it(`Celery has results, countdowns, retries, ping and events on ${type} queues`, async (t) => {
      const place = placeWith({ QUEUE_TYPE: type })
      const stopWorker = await startCeleryWorker(t, 'celery_app', type, place)
      assert.deepEqual(await reportOf(t, 'celery_caller.py', place), {
        results: Array.from({ length: 20 }, (_, number) => number + 10),
        error: 'ZeroDivisionError',
        chain: 7,
        ping: [{ [`${type}@test`]: { ok: 'pong' } }],
        events: ['task-received', 'task-started', 'task-succeeded'],
        retry: 'after 1 retry',
        countdown,
        'in an hour': 'PENDING',
      })
      await stopWorker()
    })

  it('the application in docs/guide/celery.md gets its results', async (t) => {
    const page = readFileSync(join(ROOT, 'docs', 'guide', 'celery.md'), 'utf8')
    const [, program, output] = page.match(/```python\n(.*?)```.*?```text\n(.*?)```/s)!
    const place = { folder: mkdtempSync(join(tmpdir(), 'compasso-celery-')), env: {} }
    t.after(() => rmSync(place.folder, { recursive: true, force: true }))
    writeFileSync(join(place.folder, 'tasks.py'), program!.replace(/amqp:[^"]+/, url))
    const stopWorker = await startCeleryWorker(t, 'tasks', 'example', place)
    assert.equal(await run(t, [PYTHON, 'tasks.py'], place), output)
    await stopWorker()
  })

  it("the 59 channel tests in amqplib's package pass", async (t) => {
    const mocha = [process.execPath, join(PACKAGES, 'mocha', 'bin', 'mocha.js')]
    // The tests leave connections open, so Mocha must exit by itself.
    const options = ['--no-config', '--no-package', '--ui=tdd', '--reporter=tap', '--exit', `--timeout=${LIMIT_MS / 2}`]
    const place = { folder: join(PACKAGES, 'amqplib', 'test'), env: { URL: url } }
    const output = await run(t, [...mocha, ...options, 'channel_api.js', 'callback_api.js'], place)
    assert.match(output, /^# tests 59\n# pass 59\n# fail 0$/m)
  })

  it("pika runs the six patterns of RabbitMQ's tutorials", async (t) => {
    assert.deepEqual(await reportOf(t, 'patterns.py'), {
      hello: 'Olá',
      'work queue': { slow: ['sweep'], quick: ['wash', 'dry', 'fold', 'sweep again'] },
      fanout: { ana: ['samba', 'choro'], bia: ['samba', 'choro'] },
      direct: { ana: ['samba'], bia: ['samba', 'choro'] },
      topic: { ana: ['rio.samba', 'bahia.samba'], bia: ['rio.samba', 'rio.choro', 'rio'] },
      rpc: { first: 'SAMBA', second: 'CHORO', third: 'FREVO' },
    })
  })

  it('Dramatiq delays messages, retries them, and makes dead letters of those that keep failing', async (t) => {
    assert.deepEqual(await reportOf(t, 'actors.py'), {
      done: ['flaky', 'now', 'soon'],
      attempts: { flaky: 2, hopeless: 3 },
      dead: { args: ['hopeless', null], queue: 'default', reason: 'rejected' },
      left: { ready: 0, delayed: 1, dead: 0 },
    })
  })

  it('Rascal makes its virtual host and routes, carries a message, and removes them', async (t) => {
    const place = placeWith({ NODE_PATH: PACKAGES, MANAGEMENT_PORT: String(cluster.config.managementPort) })
    assert.deepEqual(JSON.parse(await run(t, [process.execPath, 'rascal.cjs'], place)), {
      before: 404,
      received: { order: 7 },
      dead: { order: 7 },
      after: 404,
    })
  })

  it("py-amqp is refused `immediate` in RabbitMQ's words", async (t) => {
    assert.equal(await reportOf(t, 'immediate.py'), 'NOT_IMPLEMENTED - immediate=true')
  })
})
