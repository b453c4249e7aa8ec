/** Measures what schedules cost while none of them is due. */
import { connect } from '../../src/client/client.ts'
import type { ScheduleTimes } from '../../src/client/queues/types.ts'
import type { Cluster } from '../cluster.ts'
import { idleCpu } from '../life.ts'

const SCHEDULES = 10_000
const IN_FLIGHT = 100
const WEEK_MS = 7 * 86_400_000

/** @returns the CPU time of all processes, in percent of one core */
export async function idleSchedules(cluster: Cluster, round: number): Promise<number> {
  if (round === 1) await setSchedules(cluster)
  return idleCpu(cluster)
}

async function setSchedules(cluster: Cluster): Promise<void> {
  const client = connect({ broker: cluster.target.broker })
  const queue = client.queue('scheduled')
  const farMonth = ((new Date().getUTCMonth() + 6) % 12) + 1
  const timesOf = (i: number): ScheduleTimes =>
    i % 2 === 0
      ? { everyMs: WEEK_MS + i }
      : { cron: `${i % 60} ${i % 23} ${1 + (i % 28)} ${farMonth} *`, timezone: 'America/Sao_Paulo' }
  let next = 0
  const lane = async (): Promise<void> => {
    for (let i = next++; i < SCHEDULES; i = next++) await queue.schedule(`report-${i}`, timesOf(i), { customer: i })
  }
  try {
    await queue.set()
    await Promise.all(Array.from({ length: IN_FLIGHT }, lane))
  } finally {
    await client.close(0)
  }
}
