/** `result()` with shared polls: its outcomes, its requests, and erasures. */
import '../../../sim/virtual/seam.ts'
import assert from 'node:assert/strict'
import { setTimeout as sleep } from 'node:timers/promises'
import type { Cluster } from '../../../sim/amqp/cluster/cluster.ts'
import { askServer } from '../../../sim/amqp/cluster/compaction.ts'
import { JobError } from '../../../src/client/client.ts'
import { numbers, workflowTest } from './scene.ts'

const erase = ({ servers }: Cluster, message: number) => askServer(servers[0]!, '(erase)', { kind: 'message', message })

/** @returns a function that counts a text in what the test's clients have sent since */
function watchRequests({ network, scheduler }: Cluster): (text: string) => number {
  let sent = ''
  network.onSend = ({ owner }, bytes) => {
    if (owner === scheduler.kernel) sent += bytes.toString('latin1')
  }
  return (text) => sent.split(text).length - 1
}

workflowTest(
  'each reader of a shared poll gets the outcome of its own job',
  async ({ cluster, client, queue, drop }) => {
    const jobs = await queue('q', { attempts: 1, leaseMs: 1000 })
    const purged = await jobs.add(0)
    await jobs.purge()
    const added = await jobs.addMany(
      [0, 0, 0, 'fail', 'nothing', null, [2n ** 63n, 0.5]].map((payload) => ({ payload })),
    )
    await client.call('queue.take', { queue: 'q' })
    await drop('q', added[1]!.n)
    jobs.work({ concurrency: 8, onError() {} }, ({ payload }) => {
      if (payload === 'fail') throw new JobError('declined')
      return payload === 'nothing' ? undefined : payload
    })
    await sleep(100)
    await erase(cluster, added[2]!.n)
    const asked = [purged.n, ...added.map(({ n }) => n), 1, 2 ** 40, 0.5]
    const ends = await Promise.allSettled([...asked.map((n) => jobs.result(n)), client.result('unknown', 1)])
    assert.deepEqual(
      ends.slice(1).map((end) => ('value' in end ? end.value : end.reason.code)),
      [
        ...['job_dead', 'job_dropped', 'not_found', 'job_dead', undefined, null, [2n ** 63n, 0.5]],
        ...['not_found', 'not_found', 'bad_request', 'not_found'],
      ],
    )
  },
)

workflowTest('the last reader that aborts withdraws its poll', async ({ cluster, client, queue }) => {
  const added = await (await queue('q')).addMany(numbers(250).map((payload) => ({ payload })))
  const [count, most] = [watchRequests(cluster), new AbortController()]
  const aborted = added.slice(1).map(({ result }) => assert.rejects(result({ signal: most.signal }), /enough/))
  const closed = assert.rejects(added[0]!.result(), /the client is closed/)
  await sleep(100)
  most.abort(new Error('enough'))
  await Promise.all([...aborted, assert.rejects(added[0]!.result({ signal: most.signal }), /enough/), sleep(100)])
  assert.deepEqual([count('queue:results'), count('withdraw')], [3, 2])
  await Promise.all([client.close(), closed])
})

workflowTest('a reader after an erasure does not get the reply that is under way', async ({ cluster, queue }) => {
  const jobs = await queue('q')
  jobs.work(() => 'secret')
  const { n, result } = await jobs.add(0)
  await result()
  for (const socket of cluster.network.between(cluster.brokers[0]!, cluster.scheduler.kernel)) socket.stall(200)
  const before = result()
  await sleep(50)
  await erase(cluster, n)
  await assert.rejects(result(), { code: 'not_found' })
  assert.equal(await before, 'secret')
})

workflowTest(
  'jobs in a backlog wait, and an urgent job behind it gives its result',
  async ({ client, queue }) => {
    const jobs = await queue('q')
    const added = await jobs.addMany(numbers(90).map((payload) => ({ payload, priority: payload === 89 ? 1 : 0 })))
    const results = added.map(({ result }) => result())
    const { lease } = await client.call('queue.take', { queue: 'q' })
    await client.call('queue.finish', { queue: 'q', lease, done: [{ n: added[89]!.n, result: 89 }] })
    assert.equal(await results[89], 89)
    jobs.work(({ payload }) => payload)
    assert.deepEqual(await Promise.all(results), numbers(90))
    // Each of these has a line of its own, so they take several replies.
    assert.deepEqual(await Promise.all(added.map(({ result }) => result())), numbers(90))
  },
  { sizes: { ready: 30, tail: 10, load: 15 } },
)
