/**
 * A client in a pod. It adds jobs to two queues until SIGUSR2. It works on one of them at once, and on the other only at
 * the end, so that those jobs must outlast every fault. Each line of its output is a `Progress`.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import { connect } from '../../../src/client/client.ts'

export type Progress = {
  confirmed: number
  /** Confirmed jobs that no handler has got. */
  open: number
  /** Payloads that are in several jobs. */
  doubled: number
  /** The longest wait for a confirmation since the last line. */
  waitedMs: number
  isAdding: boolean
}

const QUEUES = ['live', 'kept']
const client = connect({ key: '/key/ana.key' })
const confirmed: string[] = []
const worked = new Map<unknown, Set<number>>()
let waitedMs = 0
let isAdding = true
let isEnding = false
process.on('SIGUSR2', () => (isEnding = true))

function work(queue: string): void {
  client.work(queue, { concurrency: 32 }, ({ payload, n }) => {
    worked.set(payload, (worked.get(payload) ?? new Set<number>()).add(n))
  })
}

setInterval(() => {
  const open = confirmed.filter((payload) => !worked.has(payload)).length
  const doubled = [...worked.values()].filter(({ size }) => size > 1).length
  console.log(JSON.stringify({ confirmed: confirmed.length, open, doubled, waitedMs, isAdding } satisfies Progress))
  waitedMs = 0
}, 1000)

for (const queue of QUEUES) await client.call('queue.set', { queue }, { deadlineMs: Infinity })
work('live')
for (; !isEnding; await sleep(100))
  for (const channel of QUEUES) {
    const payload = `job-${confirmed.length}`
    const begun = Date.now()
    await client.call('enqueue', { channel, payload }, { deadlineMs: Infinity })
    waitedMs = Math.max(waitedMs, Date.now() - begun)
    confirmed.push(payload)
  }
isAdding = false
work('kept')
