/** Another cluster with the same secret, on the same network. It has no clients, but all the checks. */

import { reportOf } from '../../src/core/views/report.ts'
import { NO_CLUSTER } from '../../src/protocol/replica.ts'
import { createCluster, type Whole } from '../cluster/create.ts'
import { feedDeputy } from '../cluster/deputy.ts'
import { startServer } from '../cluster/server.ts'
import type { Cluster } from '../cluster/types.ts'
import { restoredDisk } from '../weather/backups.ts'
import { countFault, type World } from '../world.ts'
import { awaitWhole, kill, restart } from './hands.ts'

/** The probability that a neighbour's message also reaches one of our servers, with its sender's view and report. */
const ASTRAY = 0.2

/** None of its processes runs yet. */
export function createNeighbour({ world, check }: Cluster, size: number): Whole {
  const its: World = Object.create(world, { weather: { value: { ...world.weather, servers: size } } })
  const other = createCluster(its, world.random.between(0, 1e9), check.failures)
  for (const server of other.servers) server.name = `x${server.rank}`
  return other
}

/** Founds it, empty or from a backup of our cluster. Its views may have higher numbers than ours. */
export function foundNeighbour(cluster: Cluster, size: number): Whole {
  const { world, servers, check } = cluster
  const other = createNeighbour(cluster, size)
  const source = servers.find(({ replica }) => replica?.active)
  if (source !== undefined && world.random.chance(0.5)) {
    countFault(world, 'neighbour restored from our backup')
    for (const { id } of check.lines.values()) other.check.asked(id)
    other.servers[0]!.disk = restoredDisk(source)
  }
  other.ref.start()
  for (const server of other.servers) startServer(other, server)
  awaitWhole(other)
  if (world.random.chance(0.3)) {
    restart(other, world.random.pick(other.servers))
    awaitWhole(other)
  }
  leak(other, cluster)
  return other
}

function leak(other: Cluster, cluster: Cluster): void {
  const { random } = cluster.world
  const { carryOut } = other
  other.carryOut = (server, effect) => {
    carryOut(server, effect)
    const { replica, name } = server
    if (!('message' in effect) || !replica?.known || !random.chance(ASTRAY)) return
    const to = random.pick(cluster.servers)
    cluster.feed(to, { type: 'message', message: effect.message })
    // A server without a cluster listens only to `ref` (server/builtin/start.ts).
    if ((to.deputy?.issuer.cluster ?? NO_CLUSTER) === NO_CLUSTER) return
    cluster.feed(to, { type: 'view', view: replica.known })
    feedDeputy(cluster, to, { type: 'report', beat: { name, endpoint: { peer: name }, report: reportOf(replica) } })
  }
}

export function shutDown(other: Cluster): void {
  other.ref.kill()
  kill(other, other.servers)
}
