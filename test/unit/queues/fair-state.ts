/** The fields of level 16 in use, for the digests of the rules and the fixture. */
import { createBench } from './harness.ts'

export function createFairBench(level: number) {
  const bench = createBench({}, level)
  const { call, state } = bench
  const queue = 'builds'
  call('queue.set', { queue: 'alarms' })
  call('queue.set', { queue, per_key: 2, dead_to: 'alarms', attempts: 2, lease_ms: 1000, backoff_ms: 100 })
  for (let i = 0; i < 16; i++) {
    const named = { dedupe: `name ${i % 4}`, dedupe_until: i % 2 ? 'taken' : 'closed', priority: i % 3 }
    const keyed = ['big', 'big', `small ${i % 3}`].map((key) => ({ payload: i, key, delay_ms: i % 5 ? 0 : 900 }))
    call('enqueue', { channel: queue, jobs: [{ payload: i, ...named }, ...keyed] })
    const { lease, jobs } = call('queue.take', { queue, max: 3 })
    const each = (more: object) => jobs.map(({ n }: { n: number }) => ({ n, ...more }))
    const ends = [{ done: each({}) }, { failed: each({ error: 'no', final: true }) }]
    if (i % 3 < 2) call('queue.finish', { queue, lease, ...ends[i % 3] })
    if (i === 8) {
      const { n: follows, unreported } = state.queues.byName.get(queue)!.deaths!
      const reports = unreported.map(([n]) => ({ n, error: 'no', lineage: `m${n}` }))
      call('(report deaths)', { queue, follows, readAt: follows, reports })
      call('queue.set', { queue, per_key: 3 })
    }
    bench.now += 400
  }
  return bench
}
