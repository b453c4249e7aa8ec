/** The operations on Compasso's queues. Senders and workers have connections of their own. */
import type { Client } from '../../src/client/client.ts'
import type { Data } from '../../src/protocol/envelope.ts'
import { inBatches } from '../batching.ts'
import type { Connection, Operation } from '../driver.ts'
import { drainJobs } from '../queues/drain.ts'
import { followJobs, type JobPayload, Outputs, payloadsOf } from '../queues/jobs.ts'

export type Call = (service: string, data: Data) => Promise<Data>

type Job = { n: number; payload: JobPayload }
type Lease = { lease: number | null; jobs: Job[] }

/** Two loads may run side by side. */
const QUEUE = `jobs-${process.pid}`
/** The most jobs in a lease. */
const BATCH = 1000
const WAIT_MS = 5000

/** @param join opens a connection */
export async function connectJobs(
  join: () => Client,
  bytes: number,
  operation: Operation,
  concurrency: number,
): Promise<Connection> {
  const sender = join()
  await sender.call('queue.set', { queue: QUEUE })
  const add = adderOf(sender, operation === 'jobMany')
  // In a version without this option, `client.work` ignores it.
  const options = { concurrency, ...(operation === 'drainAhead' && { ahead: true }) }
  const work = (handler: (payload: JobPayload) => unknown): void =>
    void join().work<JobPayload>(QUEUE, options, ({ payload }) => handler(payload))
  if (operation === 'drain' || operation === 'drainAhead') {
    const { connection, handle } = drainJobs(bytes, add)
    work(handle)
    return connection
  }
  if (operation === 'result') {
    const payloadOf = payloadsOf(bytes)
    work(({ id }) => id)
    return { result: async (i) => sender.result(QUEUE, (await add(payloadOf(i))).n) }
  }
  const { operations, taken, finished } = followJobs(bytes, add)
  work(({ id }) => {
    taken(id)
    finished(id)
  })
  return operations
}

function adderOf(client: Client, isMany: boolean): (payload: JobPayload) => Promise<{ n: number }> {
  // The library of an older version has no handles.
  if (!Object.hasOwn(client, 'queue')) return (payload) => client.call('enqueue', { channel: QUEUE, payload })
  const queue = client.queue<JobPayload>(QUEUE)
  if (!isMany) return (payload) => queue.add(payload)
  return inBatches((payloads: JobPayload[]) => queue.addMany(payloads.map((payload) => ({ payload }))))
}

/** The first step sends each job on as a follow-up. A job is over when the second step has finished that. */
export async function connectPipeline(join: () => Call, bytes: number): Promise<Connection> {
  const call = join()
  for (const queue of ['first', 'second']) await call('queue.set', { queue })
  const { operations, finished } = followJobs(bytes, (payload) => call('enqueue', { channel: 'first', payload }))
  const outputs = new Outputs()
  work(join(), 'first', (jobs, finish) => finish({ send: jobs.map(({ payload }) => ({ channel: 'second', payload })) }))
  work(join(), 'second', async (jobs, finish) => {
    for (const { n, payload } of jobs) outputs.add(payload.id, n)
    await finish()
    for (const { payload } of jobs) finished(payload.id)
  })
  return { pipeline: operations.job, doubled: () => outputs.doubled }
}

/**
 * Works until the process ends; an error ends it. `client.work` cannot be used, because it does not tell when a
 * `queue.finish` is confirmed.
 */
function work(
  call: Call,
  queue: string,
  handle: (jobs: Job[], finish: (more?: Data) => Promise<unknown>) => Promise<unknown>,
): void {
  const take = async (): Promise<never> => {
    for (;;) {
      const { lease, jobs } = (await call('queue.take', { queue, max: BATCH, wait_ms: WAIT_MS })) as Lease
      const done = jobs.map(({ n }) => ({ n }))
      if (lease !== null && jobs.length > 0)
        void handle(jobs, (more) => call('queue.finish', { queue, lease, done, ...more }))
    }
  }
  void take()
}
