/** The part of a fixture that uses queues, payloads and an RPC worker: every kind of event in `queues.jsonl`. */
import type { Client, Data } from '../../src/client/client.ts'
import { type Answered, answer, type Known } from './old-data.ts'
import { waitFor } from './wait.ts'

/** Only answers that do not depend on the time are kept. */
export async function fillQueues(client: Client, mayServe: boolean): Promise<Omit<Known, 'last'>> {
  const writes: Answered[] = []
  const write = async (service: string, data: Data): Promise<number> => {
    writes.push(await answer(client, { service, data, id: `old-queues-${writes.length}` }))
    return (writes.at(-1)!.reply as Data).n as number
  }
  const take = (queue: string, max: number) =>
    waitFor(async () => {
      const taken = await client.call('queue.take', { queue, max, wait_ms: 5000, worker: 'old' })
      return taken.lease !== null && taken.lease
    }, `a job of ${queue}`)

  const queue = 'orders'
  await write('queue.set', { queue, attempts: 2, backoff_ms: 0, limit: 100 })
  await write('queue.set', { queue: 'gone' })
  await write('queue.delete', { queue: 'gone' })
  const jobs: number[] = []
  for (const [index, more] of [{ dedupe: 'first' }, { key: 'k' }, {}, {}, {}, { key: 'k' }].entries())
    jobs.push(await write('enqueue', { channel: queue, payload: { index, list: [1.5, null, 'é'] }, ...more }))
  const [done, dead, released, dropped, retried] = jobs as [number, number, number, number, number]
  await write('enqueue', { channel: queue, payload: 1, dedupe: 'first' })
  await write('publish', { channel: queue, payload: [true], key: 'k' })
  const lease = await take(queue, 5)
  await client.call('queue.extend', { queue, lease })
  await write('queue.finish', {
    queue,
    lease,
    done: [{ n: done, result: { paid: 9.5 } }],
    failed: [dead, retried].map((n) => ({ n, error: 'no "luck"', final: true })),
    released: [released, dropped],
    send: [1, 2].map((payload) => ({ channel: 'gone', payload })),
  })
  await write('queue.finish', { queue, lease, done: [{ n: done }] })
  await write('queue.drop', { queue, jobs: [dropped] })
  await write('queue.retry', { queue, jobs: [retried] })
  await write('queue.set', { queue: 'replay', channel: queue, serial: true })
  await write('queue.finish', { queue: 'replay', lease: await take('replay', 1), done: [{ n: done }] })
  // The first lease runs out, so the job's last attempt goes to no busy worker.
  await write('queue.set', { queue: 'crash', attempts: 2, backoff_ms: 0, lease_ms: 1000 })
  const suspect = await write('enqueue', { channel: 'crash', payload: 1 })
  await take('crash', 1)
  await waitFor(async () => (await client.call('queue.take', { queue: 'crash', busy: true })).alone, 'a suspect')
  await write('queue.finish', { queue: 'crash', lease: await take('crash', 1), done: [{ n: suspect }] })
  if (mayServe) {
    const serving = client.serve('old.echo', { summary: 'Answers.' }, (request) => request)
    await serving.ready
    await serving.stop()
  }

  const reads: Answered[] = []
  const read = async (service: string, data: Data) => reads.push(await answer(client, { service, data }))
  for (const name of [queue, 'replay']) for (const n of jobs) await read('queue.job', { queue: name, n })
  for (const name of [queue, 'replay', 'gone']) await read('queue.jobs', { queue: name })
  for (const channel of [queue, 'gone']) await read('history', { channel })
  await read('queue.job', { queue, dedupe: 'first' })
  await read('queue.job', { queue: 'crash', n: suspect })
  await read('services', {})
  return { reads, writes }
}
