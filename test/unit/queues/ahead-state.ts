/** Takes with `ahead` in queues of every kind, for the digests of the rules and the fixture of level 13. */
import { createBench } from './harness.ts'

const PACED = [{ timeout_ms: 5000 }, { concurrency: 9 }, { rate: { max: 9, per_ms: 1000 } }]
const KINDS = [{ attempts: 0 }, { attempts: 1 }, { attempts: 3 }, { serial: true }, ...PACED]

export function createAheadBench(level: number) {
  const bench = createBench({}, level)
  const { call } = bench
  const { term } = call('listener.hold', { name: 'listener' })
  const queues = KINDS.map((_, index) => `q${index}`)
  for (const [index, queue] of queues.entries()) call('queue.set', { queue, channel: 'q0', ...KINDS[index] })
  for (let i = 0; i < 12; i++) call('enqueue', { channel: 'q0', payload: i, priority: i > 9 ? 1 : 0 })
  for (const queue of queues) {
    call('queue.take', { queue, ahead: 3 })
    const { lease, jobs } = call('queue.take', { queue, max: 2, ahead: 2 })
    if (lease !== null) call('queue.finish', { queue, lease, failed: [{ n: jobs[0].n, error: 'no', delay_ms: 0 }] })
    call('queue.take', { queue, ahead: 3 })
    call('queue.take', { queue, ahead: 3, term })
  }
  return bench
}
