/** What the operator does with processes, and what the operator waits for. Waiting lets virtual time pass. */
import { sameView } from '../../src/protocol/replica.ts'
import { describe } from '../checks/whole.ts'
import type { Whole } from '../cluster/create.ts'
import type { Disk } from '../cluster/disk.ts'
import { crashServer, startServer } from '../cluster/server.ts'
import type { Cluster, SimServer } from '../cluster/types.ts'
import { cutFor } from '../weather/network.ts'

const LOOK_MS = 20
const LIMIT_MS = 40_000

/** A check has failed, so time stands still. */
export class RunEnded extends Error {}

export function wait({ world: { schedule }, check }: Cluster, ms: number): void {
  schedule.runUntil(schedule.now + ms)
  if (check.failures.length > 0) throw new RunEnded()
}

export function demand(cluster: Cluster, isRight: boolean, otherwise: string): void {
  if (isRight) return
  cluster.check.fail(`${otherwise}: ${describe(cluster)}`)
  throw new RunEnded()
}

export function waitUntil(cluster: Cluster, isDone: () => boolean, otherwise: string, limitMs = LIMIT_MS): void {
  for (let waited = 0; waited < limitMs && !isDone(); waited += LOOK_MS) wait(cluster, LOOK_MS)
  demand(cluster, isDone(), otherwise)
}

/** Waits until all servers have installed the view of `ref`, and all issuers know that. */
export function awaitWhole(cluster: Cluster): void {
  const { servers, ref } = cluster
  const isSettled = ({ replica, deputy }: SimServer): boolean =>
    replica?.active === true &&
    [ref.state, deputy!.issuer].every(
      (issuer) => issuer?.installedBy.size === servers.length && sameView(issuer.view, replica.known),
    )
  waitUntil(cluster, () => servers.every(isSettled), 'the cluster does not become whole')
}

/** Waits until a new write is confirmed, and the order has grown. */
export function awaitProgress(cluster: Whole): void {
  const { clients, check } = cluster
  const asked = clients.operations.length
  const ordered = check.lines.size
  const isConfirmed = (): boolean =>
    clients.operations.slice(asked).some(({ result, seen }) => result === 'ok' && seen === null)
  waitUntil(cluster, () => check.lines.size > ordered && isConfirmed(), 'J2: the majority does not go on')
}

export function kill(cluster: Cluster, servers: readonly SimServer[]): void {
  for (const server of servers) crashServer(cluster, server, cluster.world.random.chance(0.3))
}

/** @param disk takes the place of the server's own */
export function restart(cluster: Cluster, server: SimServer, disk?: Disk): void {
  kill(cluster, [server])
  if (disk !== undefined) Object.assign(server, { disk, suspect: true })
  startServer(cluster, server)
}

/** @param late servers that need up to a second to connect again */
export function restartRef({ ref, world }: Cluster, losesState: boolean, late: readonly SimServer[] = []): void {
  ref.kill()
  if (losesState) ref.persisted = null
  for (const { name } of late) cutFor(world, [`${name}>ref`], world.random.between(500, 1000))
  ref.start()
}

/** Adds ordinary faults to a mistake: some of these servers restart, stand still or lose `ref`. */
export function shake(cluster: Cluster, servers: readonly SimServer[]): void {
  const { world } = cluster
  const { random, schedule } = world
  for (let faults = random.between(0, 3); faults > 0; faults--) {
    const server = random.pick(servers)
    const ms = random.between(100, 2000)
    const kind = random.pick(['restart', 'restart', 'pause', 'cut'])
    if (kind === 'restart') restart(cluster, server)
    else if (kind === 'pause') server.pausedUntil = schedule.now + ms
    else cutFor(world, [`${server.name}>ref`], ms)
    wait(cluster, random.between(0, ms))
  }
}
