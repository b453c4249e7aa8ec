/** The driver for BullMQ. Redis answers each of its commands when the master has fsynced it. */
import { Queue, Worker } from 'bullmq'
import { inBatches } from '../../dist/bench/batching.js'
import { followJobs } from '../../dist/bench/queues/jobs.js'

const QUEUE = `jobs-${process.pid}`
/**
 * With a concurrency of 1,000, the worker often finds the queue empty, then fetches jobs one by one, and is several
 * times slower. More workers and automatic pipelines gain nothing.
 */
const CONCURRENCY = 100

/** @type {import('../driver.ts').OpenDriver<{ port: number }>} */
export async function open({ port }, bytes) {
  const connection = { port, host: '127.0.0.1' }
  const queue = new Queue(QUEUE, { connection, defaultJobOptions: { removeOnComplete: true } })
  return {
    async connect() {
      const add = inBatches((payloads) => queue.addBulk(payloads.map((data) => ({ name: 'job', data }))))
      const { operations, taken, finished } = followJobs(bytes, add)
      const worker = new Worker(QUEUE, async ({ data }) => taken(data.id), { connection, concurrency: CONCURRENCY })
      // This event follows Redis's answer to the command that completes the job.
      worker.on('completed', ({ data }) => finished(data.id))
      await worker.waitUntilReady()
      return operations
    },
  }
}
