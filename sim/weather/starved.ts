/** On a machine with little CPU time (cpu.ts), one server after another is killed. The cluster must not stop. */
import { crashServer, startServer } from '../cluster/server.ts'
import type { Cluster } from '../cluster/types.ts'
import { countFault } from '../world.ts'
import { compute } from './cpu.ts'

const LOOK_MS = 1000
/** The longest time without a new position, and without a view of all servers, ms. */
const STANDSTILL_MS = 25_000
const INCOMPLETE_MS = 60_000

export function starve(cluster: Cluster): void {
  const { world, servers, check } = cluster
  const { schedule, random, weather } = world
  if (weather.cpu === null) return
  let [positions, orderedAt, completeAt] = [0, 0, 0]

  const kill = (): void => {
    const server = random.pick(servers)
    countFault(world, 'kill on a starved machine')
    crashServer(cluster, server, false)
    schedule.after(random.between(50, weather.repair), () =>
      compute(world, 'start', () => startServer(cluster, server)),
    )
  }
  const look = (): void => {
    if (!world.raging) return
    const { now } = schedule
    if (check.lines.size > positions) [positions, orderedAt] = [check.lines.size, now]
    if (servers.every(({ replica }) => replica?.active)) completeAt = now
    // An upgrade stops further servers.
    if (!weather.mixed) {
      if (now - orderedAt > STANDSTILL_MS) check.fail(`a starved cluster has ordered nothing for ${now - orderedAt} ms`)
      if (now - completeAt > INCOMPLETE_MS)
        check.fail(`a starved cluster has lacked a server for ${now - completeAt} ms`)
    }
    if (completeAt === now && orderedAt === now && random.chance(0.15)) kill()
    if (random.chance(0.5)) compute(world, 'other program', () => {})
    schedule.after(LOOK_MS, look)
  }
  schedule.after(LOOK_MS, look)
}
