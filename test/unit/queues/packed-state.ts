/** A state with rows in every table, for the digests of the rules and the fixture of level 17. */
import { lastCountOf } from '../../../src/services/queues/ages.ts'
import { createBench } from './harness.ts'

/** Queue `q` has three delayed jobs in its `backlog`. The first is dropped, and the second is retried. */
export function createPackedBench(level = 17) {
  const bench = createBench({ ready: 4, load: 4 }, level)
  const { call, apply, now } = bench
  const add = (channel: string, length: number, more = (_: number) => ({})): number[] =>
    Array.from({ length }, (_, i) => call('enqueue', { channel, payload: i, ...more(i) }).n)
  for (const queue of ['idle', 'q']) call('queue.set', { queue, dead_keep_ms: 60_000 })
  const dead = add('idle', 40, (i) => ({ key: `${i}` }))
  for (const n of dead) {
    const { lease } = call('queue.take', { queue: 'idle' })
    call('queue.finish', { queue: 'idle', lease, failed: [{ n, error: 'no', final: true }] })
  }
  add('idle', 280, (i) => ({ key: `${i % 3}` }))
  add('idle', 20, (i) => ({ delay_ms: 1000 - i }))
  call('queue.retry', { queue: 'idle', jobs: dead.slice(20) })
  add('q', 4)
  const backlog = add('q', 3, () => ({ delay_ms: 1000 }))
  for (const [i, op] of ['drop', 'retry'].entries())
    apply('queues', { op, queue: 'q', now, jobs: [backlog[i]], backlog: [backlog[i]] })
  call('queue.set', { queue: 'shared', per_key: 2 })
  add('shared', 2, () => ({ key: 'a' }))
  call('queue.take', { queue: 'shared', max: 2 })
  call('queue.set', { queue: 'shared', per_key: 0 })
  for (const elapsed of [0, 500])
    call('(read clock)', { channel: 'q', since: lastCountOf(bench.state.queues.ages), elapsed })
  return { bench, backlog }
}
