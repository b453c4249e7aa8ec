/** The metrics of job queues. They are made from the state for each scrape, so a job costs nothing extra. */
import { measure, type Readings } from '../../platform/metrics/measure.ts'
import { isDeclared } from '../../services/declared.ts'
import { urgentFullAt } from '../../services/queues/memory-limits.ts'
import type { Watch } from '../../services/queues/troubles/watch.ts'
import type { QueueState } from '../../services/queues/types.ts'
import { type QueueView, viewQueue } from '../../services/queues/view.ts'

let read: ((hidesAmqp: boolean) => Readings) | null = null

/** A later call replaces an earlier one, because the log engine makes a new state whenever it reads its files again. */
export function measureQueues(state: QueueState, watch: Watch, now: () => number): void {
  if (read === null) measure((isScrape, hidesAmqp) => (isScrape ? read!(hidesAmqp) : {}))
  read = (hidesAmqp) => readingsOf(state, watch, now(), hidesAmqp)
}

function readingsOf(state: QueueState, watch: Watch, now: number, hidesAmqp: boolean): Readings {
  const { byName, entries } = state.queues
  const shown = [...byName].filter(([name]) => !(hidesAmqp && isDeclared(state, name)))
  const views = shown.map(([, queue]) => viewQueue(queue, now))
  const each = <Value>(value: (view: QueueView) => Value, among = views): Record<string, Value> =>
    Object.fromEntries(among.map((view) => [view.queue, value(view)]))
  const limited = views.filter(({ limit }) => limit > 0)
  const parking = views.filter(({ parked }) => parked !== undefined)
  const leasing = views.filter(({ leased }) => leased > 0)
  const troubles = shown.flatMap(([name, queue]) => {
    const kinds = watch.troublesOf(queue, now).map(({ kind }) => [kind, 1])
    return kinds.length === 0 ? [] : [[name, Object.fromEntries(kinds)]]
  })
  return {
    jobs: each(({ waiting, leased, delayed, dead }) => ({ waiting, leased, delayed, dead })),
    jobs_limit: each(({ limit }) => limit, limited),
    jobs_parked: each(({ parked = 0 }) => parked, parking),
    jobs_paused: each(({ paused }) => Number(paused)),
    jobs_total: each(({ done, failed, dropped }) => ({ done, failed, dropped })),
    job_oldest_seconds: each(({ oldest_ms }) => oldest_ms / 1000),
    job_oldest_lease_seconds: each(({ queue }) => watch.leaseAgeOf(byName.get(queue)!, now) / 1000, leasing),
    jobs_trouble: Object.fromEntries(troubles),
    jobs_watched: 1,
    hidden_queues: byName.size - shown.length,
    job_entries: entries,
    job_entries_limit: urgentFullAt(state),
  }
}
