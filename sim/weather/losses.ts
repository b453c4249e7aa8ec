/** Losses for good: of `ref`, or of the host that has `ref` and a server. The rest must become whole without them. */
import { crashServer } from '../cluster/server.ts'
import type { Cluster } from '../cluster/types.ts'
import { countFault, note } from '../world.ts'
import { isServing } from './versions.ts'

const LOOK_MS = 100

export function planLoss(cluster: Cluster): void {
  const { world, ref, servers } = cluster
  const { loses, rage } = world.weather
  if (loses === null) return
  const lose = (): void => {
    // Only `ref` helps a server that has never been in a view.
    // An older cluster rises only with all its servers, and only `ref` can forget one.
    if (servers.some(({ suspect }) => suspect) || !isServing(cluster)) return world.schedule.after(LOOK_MS, lose)
    if (!world.raging) return
    countFault(world, `${loses} lost for good`)
    ref.isGone = true
    ref.kill()
    if (loses === 'ref') return
    const server = world.random.pick(servers)
    note(world, server.name, 'is lost for good')
    server.wanted = false
    crashServer(cluster, server, world.random.chance(0.5))
  }
  world.schedule.after(world.random.between(0, loses === 'ref' ? rage / 10 : rage / 2), lose)
}
