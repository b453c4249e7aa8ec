/** What the reads of queues add from the files on request, on each engine. */
import assert from 'node:assert/strict'
import { after, test } from 'node:test'
import { type Client, connect } from '../../../src/client/client.ts'
import { keepAndCut, untilErased, useTool } from '../../support/clients/operator.ts'
import { withFreshReads } from '../../support/clients/patient-client.ts'
import { type Cluster, waitFor } from '../../support/cluster/cluster.ts'
import { onEachEngine } from '../../support/cluster/engines.ts'

const HOUR_MS = 3_600_000

let cluster: Cluster
let client: Client

async function prepare(started: Cluster): Promise<void> {
  cluster = started
  client = withFreshReads(connect({ broker: cluster.config.brokerUrls }))
  await client.call('channels', {}, { deadlineMs: 60_000 })
}

const leaseOf = (queue: string, max = 1) =>
  waitFor(async () => (await client.call('queue.take', { queue, max, wait_ms: 5000 })).lease, 'a job')

/** Makes a queue with one leased job. */
async function leased(queue: string): Promise<{ n: number; lease: number }> {
  await client.call('queue.set', { queue, lease_ms: HOUR_MS })
  const { n } = await client.call('enqueue', { channel: queue, payload: 'first' })
  return { n, lease: await leaseOf(queue) }
}

/** Makes a leased workflow, whose steps are jobs of `queue`. */
async function startWorkflow(queue: string) {
  const parent = { queue: `${queue}-parents`, n: (await leased(`${queue}-parents`)).n }
  const finished = async (older?: string): Promise<number[]> => {
    const page = await client.call('queue.jobs', { queue, finished: true, previews: true, older })
    return [...(page.older ? await finished(page.older) : []), ...page.finished!.map(({ n }) => n).reverse()]
  }
  const found = async (before?: string): Promise<number[]> => {
    const { jobs, next } = await client.call('queue:search', { queue, text: 'XX', before })
    return [...(next ? await found(next) : []), ...jobs.map(({ n }) => n).reverse()]
  }
  return {
    found,
    /** Adds steps and finishes them in one line. Each call needs another count. */
    async finish(count: number): Promise<number[]> {
      await client.call('queue.set', { queue, from: 'last', lease_ms: HOUR_MS })
      const jobs = Array.from({ length: count }, (_, index) => ({
        payload: 'x'.repeat(1000),
        key: `k${count}.${index}`,
        dedupe: `${parent.n}/${parent.queue}/${count}.${index}`,
      }))
      const { ns } = await client.call('enqueue', { channel: queue, jobs })
      await client.call('queue.finish', { queue, lease: await leaseOf(queue, count), done: ns!.map((n) => ({ n })) })
      return ns!
    },
    /** Both are oldest first. */
    async lists() {
      const { steps } = await client.call('queue.job', { ...parent, steps_after: 0 })
      return { finished: await finished(), steps: steps!.found.map(({ n }) => n) }
    },
  }
}

onEachEngine({ prepare }, () => {
  after(() => client.close(0))

  test('a leased job is listed with its preview and progress, and its lease has an age', async () => {
    const queue = 'running'
    const { n, lease } = await leased(queue)
    await client.call('queue.extend', { queue, lease, progress: [{ n, value: { done: 1 } }] })
    const [job] = (await client.call('queue.jobs', { queue, previews: true })).jobs
    assert.deepEqual([job!.preview, job!.progress], ['"first"', { done: 1 }])
    const { ms, ...oldest } = (await client.call('queues', { queue, details: true })).queues[0]!.oldest_lease!
    assert.deepEqual([oldest, typeof ms], [{ lease, job: n }, 'number'])
  })

  test("a handler's stack is only in the history, also if its message has the mark of a stack", async (t) => {
    const [queue, message] = [client.queue<null>('failing'), 'no\n--- stack ---\nnever']
    await queue.set({ attempts: 1, leaseMs: HOUR_MS })
    const worker = queue.work({ onError() {} }, function sendMail() {
      throw new Error(message)
    })
    t.after(() => worker.stop(0))
    const job = await queue.add(null)
    await assert.rejects(job.result(), (error: Error) => error.message.endsWith(message))
    const { error, history } = await client.call('queue.job', { queue: queue.name, n: job.n })
    const { jobs } = await client.call('queue.jobs', { queue: queue.name })
    assert.deepEqual([error, history[0]!.error, jobs[0]!.error], [message, message, message])
    assert.match(history[0]!.stack!, /^at .*sendMail /)
  })

  test('the lists of finished jobs and of steps leave out an erased job, and are otherwise complete', async () => {
    const queue = 'erased'
    const { finish, found, lists } = await startWorkflow(queue)
    const earlier = await finish(3)
    await client.call('queue.delete', { queue })
    const ns = [...(await finish(60)), ...(await finish(1)), ...(await finish(2))]
    assert.deepEqual(await lists(), { finished: ns, steps: [...earlier, ...ns] })

    const { erasure } = await useTool(cluster, 'erase', { kind: 'key', channel: queue, key: 'k1.0', files_only: true })
    // This write follows the erasure, and so do the reads after it.
    await client.call('queue.set', { queue })
    const kept = ns.toSpliced(60, 1)
    assert.deepEqual(await lists(), { finished: kept, steps: [...earlier, ...kept] })
    assert.deepEqual(await found(), kept)
    // So far the lines were only hidden. It takes some seconds until they are gone.
    await untilErased(cluster, erasure)
    assert.deepEqual(await found(), kept)
    assert.deepEqual(await lists(), { finished: kept, steps: [...earlier, ...kept] })
  })

  test('these lists leave out the jobs that have expired', async () => {
    const queue = 'expired'
    const { finish, found, lists } = await startWorkflow(queue)
    const ns = [...(await finish(60)), ...(await finish(2))]
    await keepAndCut(cluster, { channel: queue, bytes: 20_000 })
    const kept = (await client.call('history', { channel: queue, limit: 100 })).items.map(({ n }) => n)
    const { finished, steps } = await lists()
    assert.ok(kept.length < ns.length)
    assert.deepEqual(steps, kept)
    assert.ok((await found()).every((n) => kept.includes(n)))
    // The line that has closed a job may expire before its message.
    assert.deepEqual(finished, kept.slice(kept.length - finished.length))
  })
})
