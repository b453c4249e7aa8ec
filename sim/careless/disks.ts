/** Mistakes with the folders of one cluster (J4 to J6). */
import { quorumOf } from '../../src/core/ref/state.ts'
import { NO_CLUSTER } from '../../src/protocol/replica.ts'
import { createServer, type Whole } from '../cluster/create.ts'
import { cloneDisk, createDisk, type Disk } from '../cluster/disk.ts'
import type { Cluster, SimServer } from '../cluster/types.ts'
import { awaitProgress, awaitWhole, demand, kill, restart, restartRef, shake, wait, waitUntil } from './hands.ts'
import { createNeighbour, shutDown } from './neighbour.ts'

/** Long enough for a quorum to go on without the others, ms. */
const GO_ON_MS = 5000

/**
 * A disk is replaced or copied. Some servers see the later disk join, and then miss writes. At last only they and the
 * earlier disk run, and `ref` is down or knows no better.
 */
export function oldDiskReturns(cluster: Whole): void {
  const { world, servers, ref } = cluster
  const { random } = world
  const others = [...servers]
  const draw = (): SimServer => others.splice(random.between(0, others.length - 1), 1)[0]!
  const server = draw()
  const witnesses = Array.from({ length: servers.length - quorumOf(servers.length) }, draw)
  kill(cluster, [server])
  const oldDisk = cloneDisk(server.disk)
  const oldState = ref.persisted
  const isReplaced = random.chance(0.4)
  if (isReplaced) for (const { disk } of witnesses) disk.marks = null
  restart(cluster, server, isReplaced ? createDisk() : undefined)
  awaitWhole(cluster)
  kill(cluster, witnesses)
  for (const { disk } of witnesses) disk.marks ??= {}
  awaitProgress(cluster)
  ref.kill()
  kill(cluster, servers)
  wait(cluster, 100)
  if (random.chance(0.6)) {
    ref.persisted = random.pick([null, oldState])
    ref.start()
  }
  restart(cluster, server, oldDisk)
  for (const witness of witnesses) restart(cluster, witness)
  shake(cluster, [server, ...witnesses])
  wait(cluster, GO_ON_MS)
  demand(cluster, !server.replica!.active, 'J4: an old disk has made a quorum')
}

/** Starts a second server with the same rank, on another host. */
function startDouble(cluster: Cluster, server: SimServer, disk: Disk): SimServer {
  const host = 10 * cluster.world.schedule.now + server.rank
  const double = { ...createServer(cluster.world, server.rank, true), name: `s${host}`, host, mayBeStopped: true }
  server.mayBeStopped = true
  cluster.servers.push(double)
  restart(cluster, double, disk)
  return double
}

/** Waits until each rank has one server again, and forgets the others. */
function awaitSingles(cluster: Whole): void {
  const { servers, world } = cluster
  const running = (): SimServer[] => servers.filter(({ wanted }) => wanted).sort((a, b) => a.rank - b.rank)
  waitUntil(cluster, () => running().length <= world.weather.servers, 'J5: two processes keep one rank')
  demand(cluster, new Set(running().map(({ rank }) => rank)).size === world.weather.servers, 'J5: both have stopped')
  servers.splice(0, servers.length, ...running())
  for (const server of servers) server.mayBeStopped = false
  awaitProgress(cluster)
}

/** The folder of a running or stopped server is copied, and both are started. */
export function copyRunsToo(cluster: Whole): void {
  const { world, servers, ref } = cluster
  const { random } = world
  const server = random.pick(servers)
  if (random.chance(0.5)) kill(cluster, [server])
  const copy = cloneDisk(server.disk)
  if (server.replica === null) restart(cluster, server)
  wait(cluster, random.pick([0, 2000]))
  const fate = random.pick(['runs', 'restarts', 'is down'])
  if (fate === 'restarts') restartRef(cluster, random.chance(0.5), [server])
  if (fate === 'is down') ref.kill()
  shake(cluster, [server, startDouble(cluster, server, copy)])
  awaitProgress(cluster)
  ref.start()
  awaitSingles(cluster)
}

/** New hosts that were meant for another cluster have our first host in their list, and `ref` restarts. */
export function emptyDoubles(cluster: Whole): void {
  const rest = cluster.servers.slice(1)
  for (const server of rest) startDouble(cluster, server, createDisk())
  wait(cluster, cluster.world.random.between(0, 2000))
  restartRef(cluster, false, rest)
  awaitSingles(cluster)
}

/** New hosts are to go on from a copy of a folder, but that lies on the host of another rank. */
export function folderOnWrongHost(cluster: Whole): void {
  const { random } = cluster.world
  const other = createNeighbour(cluster, 3)
  const [finder, owner] = other.servers as [SimServer, SimServer]
  finder.beside = [{ rank: owner.rank, cluster: cluster.check.identity(), name: `server-${owner.rank}` }]
  other.ref.start()
  for (const server of other.servers) restart(other, server)
  wait(cluster, random.between(0, 2000))
  restartRef(other, random.chance(0.5))
  wait(cluster, 2000)
  demand(other, other.ref.state!.cluster === NO_CLUSTER, 'J6: an empty cluster is founded beside data')
  shutDown(other)
}
