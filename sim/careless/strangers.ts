/** Mistakes that bring two clusters together (J1 to J3). `ref` lives on the first host. */
import { NO_CLUSTER } from '../../src/protocol/replica.ts'
import { newestView } from '../checks/duels.ts'
import type { Whole } from '../cluster/create.ts'
import { createDisk } from '../cluster/disk.ts'
import type { Cluster, SimServer } from '../cluster/types.ts'
import { awaitProgress, demand, kill, restart, restartRef, shake, wait, waitUntil } from './hands.ts'
import { foundNeighbour, shutDown } from './neighbour.ts'

/** Longer than any guard waits before it stops a server, ms. */
const LONG_MS = 12_000
/** A single stranger must stop at its first answer from a `ref` that knows its cluster, ms. */
const AT_ONCE_MS = 4000

/** The first host now belongs to the other cluster. @returns the remaining servers */
function loseFirstHost(cluster: Cluster, other: Cluster): SimServer[] {
  cluster.ref.kill()
  kill(cluster, cluster.servers.slice(0, 1))
  for (const server of cluster.servers) server.wrongRef = other.ref
  return cluster.servers.slice(1)
}

/** A new first host is started once without its peers, and then with them. */
export function startedAlone(cluster: Whole): void {
  const { world, servers, ref } = cluster
  const other = foundNeighbour(cluster, 1)
  const lone = other.servers[0]!
  const rest = loseFirstHost(cluster, other)
  ref.persisted = null
  lone.mayBeStopped = true
  other.ref.configured = servers.length
  restartRef(other, false)
  if (world.random.chance(0.3)) {
    kill(cluster, rest)
    restart(cluster, rest[0]!)
    wait(cluster, LONG_MS)
    for (const server of rest.slice(1)) restart(cluster, server)
  }
  shake(cluster, rest)
  waitUntil(cluster, () => !lone.wanted, 'J2: the server that was started alone does not stop')
  awaitProgress(cluster)
  // The operator empties the server's folder, and forgets that of `ref`.
  restart(cluster, servers[0]!, createDisk())
  wait(cluster, 1500)
  // A deputy that still knows its address may admit it to the right one.
  const isRight = [NO_CLUSTER, cluster.check.identity()].includes(servers[0]!.replica!.cluster)
  demand(cluster, isRight, 'J3: an empty server has joined the wrong cluster')
  shutDown(other)
}

/** The address of `ref` leads to a healthy cluster. Both must go on. */
export function foreignRef(cluster: Whole): void {
  const other = foundNeighbour(cluster, 3)
  const view = newestView(other)
  shake(cluster, loseFirstHost(cluster, other))
  if (cluster.world.random.chance(0.3)) wait(cluster, LONG_MS)
  awaitProgress(cluster)
  demand(other, newestView(other) === view, 'J1: strangers have caused a view')
  shutDown(other)
}

/** A server starts here with the disk of another cluster, perhaps just when the first host is replaced. */
export function foreignDisk(cluster: Whole): void {
  const { world, servers, ref, check } = cluster
  const { random } = world
  const other = foundNeighbour(cluster, random.pick([1, 3]))
  const stray = random.pick(other.servers)
  shutDown(other)
  // Reports that are still on their way would tell the stranger that it is not alone.
  wait(cluster, 100)
  Object.assign(stray, { wrongRef: ref, mayBeStopped: true })
  if (random.chance(0.6)) {
    restartRef(cluster, true, servers.slice(1))
    restart(cluster, servers[0]!, createDisk())
  } else kill(cluster, [servers[stray.rank - 1]!])
  restart(other, stray)
  waitUntil(cluster, () => ref.state!.cluster !== NO_CLUSTER, 'ref finds no cluster')
  demand(cluster, ref.state!.cluster === check.identity(), "J3: ref has taken the stranger's cluster")
  demand(cluster, Math.max(...ref.state!.installed.values()) <= newestView(cluster), "J1: ref has a stranger's mark")
  const limitMs = other.servers.length === 1 ? AT_ONCE_MS : undefined
  waitUntil(cluster, () => !stray.wanted, 'J2: the stranger does not stop', limitMs)
  awaitProgress(cluster)
}

/** Servers of a running cluster have our first host in their list. */
export function wrongPeers(cluster: Whole): void {
  const { world, servers, ref } = cluster
  const other = foundNeighbour(cluster, 3)
  for (const server of other.servers.slice(world.random.between(0, 2))) {
    server.wrongRef = ref
    restart(other, server)
  }
  if (world.random.chance(0.5)) restartRef(cluster, false, servers)
  shake(cluster, servers)
  wait(cluster, 1500)
  awaitProgress(cluster)
  shutDown(other)
}
