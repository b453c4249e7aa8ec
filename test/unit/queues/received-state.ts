/** What level 18 adds to the state and the lines of queues, for the digests of the rules and the fixtures. */
import { createRevivalBench } from './revival-state.ts'

const HOUR = 3_600_000

export function createReceivedBench(level = 18) {
  const bench = createRevivalBench(level)
  const { call, take, kill, killParents, retry, first, middle } = bench
  // `middle` is revived, and is then done with one dead step that it names, and one that `top` inherits.
  killParents()
  retry(first)
  kill(take('leaves'), 'again')
  call('queue.finish', { queue: 'middle', lease: take('middle').lease, done: [{ n: middle.n }], received: [first.n] })
  retry(middle)
  // The revived `top` runs under a lease with `waits`, and another such lease finishes without the list.
  call('queue.take', { queue: 'top', waits: true })
  const { lease, jobs } = call('queue.take', { queue: 'audit', waits: true })
  call('queue.finish', { queue: 'audit', lease, done: [{ n: jobs[0].n }] })
  for (const queue of ['quiet', 'alerts']) {
    for (const hours of [1, 2]) call('queue.set', { queue, keep_ms: hours * HOUR })
    call('queue.delete', { queue })
  }
  call('publish', { channel: 'alerts', payload: 0 })
  return bench
}
