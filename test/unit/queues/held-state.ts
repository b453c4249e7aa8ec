/** Held keys, packed jobs with priorities and an inherited step, for the digests of the rules and a fixture. */
import { createRevivalBench } from './revival-state.ts'

/** `top` has inherited the step `first`. Queue `calls` holds the key of all its jobs for a second. */
export function createHeldBench(level = 17) {
  const bench = createRevivalBench(level)
  const { call, middle } = bench
  bench.retry(bench.first)
  call('queue.finish', { queue: middle.queue, lease: middle.lease, done: [{ n: middle.n }] })
  bench.state.queues.sizes.load = 4
  call('queue.set', { queue: 'calls', per_key: 2 })
  for (let i = 0; i < 8; i++) call('enqueue', { channel: 'calls', payload: i, key: 'a', priority: i % 3 })
  const { queue, lease, n } = bench.take('calls')
  call('queue.finish', { queue, lease, postponed: [{ n, delay_ms: 1000, whole_key: true }] })
  return bench
}
