/** Q13: if a fresh lease's time passes while nobody can extend it, no `take` ends it in the second after that outage. */
import { CLOCKS_PROFILE } from '../cluster/timekeeping.ts'
import type { Cluster } from '../cluster/types.ts'
import { countFault } from '../world.ts'
import type { Oracle } from './oracle.ts'
import { LEASE_MS } from './plan.ts'

const LOOK_MS = 50
const OWED_MS = 1000
/** The worker of a lease with so much time left need not have extended it yet. */
const FRESH_MS = (2 / 3) * LEASE_MS

export function checkOutages({ world, check, broker, servers, times }: Cluster, oracle: Oracle): void {
  const { schedule, weather } = world
  if (weather.jump > 0 || weather.profile === CLOCKS_PROFILE || (weather.cuts?.liars ?? 0) > 0) return
  /** For each lease, until when it must not end. */
  const owed = new Map<number, number>()
  let [fresh, upAt, position] = [[] as number[], 0, 0]

  const look = (): void => {
    if (world.raging || fresh.length > 0 || owed.size > 0) schedule.after(LOOK_MS, look)
    oracle.catchUp()
    const active = servers.filter(({ replica, pausedUntil }) => replica?.active && pausedUntil <= schedule.now)
    if (broker.isUp && active.length > 0) {
      if (schedule.now - upAt > LEASE_MS)
        for (const lease of fresh) {
          countFault(world, 'outage longer than a lease')
          owed.set(lease, schedule.now + OWED_MS)
        }
      const now = Math.max(...active.map((server) => times.agreed(server)))
      const leases = [...oracle.queues.byName.values()].flatMap(({ leases }) => [...leases.values()])
      fresh = leases.flatMap(({ n, until }) => (until - now >= FRESH_MS ? n : []))
      upAt = schedule.now
    }
    for (const [lease, until] of owed) if (until <= schedule.now) owed.delete(lease)
    while (position < oracle.position) {
      const { ends = [] } = check.lines.get(++position)!.body as { ends?: number[] }
      const early = ends.find((lease) => owed.has(lease))
      if (early !== undefined) check.fail(`Q13: the take at ${position} ends lease ${early} just after an outage`)
    }
  }
  schedule.after(LOOK_MS, look)
}
