/** Damages a file of an archive late in a run. The planned damage mostly comes before a server has one. */
import { damageArchive } from '../cluster/disk.ts'
import type { Cluster } from '../cluster/types.ts'
import { createRandom } from '../random.ts'
import { spoil } from './faults.ts'

const SHARE_OF_RUNS = 0.5

/** It has random numbers of its own, so that the schedules of all other runs stay as they are. */
export function planRot(cluster: Cluster, seed: number): void {
  const { world } = cluster
  const { cuts, every, rage } = world.weather
  const random = createRandom(seed ^ 0x2545f491)
  const mayLoseData = 'damage' in every || 'lost disk' in every
  if (cuts === null || !mayLoseData || !random.chance(SHARE_OF_RUNS)) return
  world.schedule.after(random.between(Math.floor(rage / 3), rage), () => {
    const servers = cluster.servers.filter(({ wanted, disk }) => wanted && disk.archive.size > 0)
    if (world.raging && servers.length > 0)
      spoil(cluster, ({ disk }) => damageArchive(disk, random), random.pick(servers))
  })
}
