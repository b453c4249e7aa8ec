/**
 * What an operator does after a disaster, once the cluster is whole: each host is replaced by an empty one, and then
 * all are, except that one gets a backup. `ref` lives on the first host. The starts come in any order, far apart.
 */
import { checkWhole, describe, isWhole } from '../checks/whole.ts'
import { createDisk } from '../cluster/disk.ts'
import { crashServer, startServer } from '../cluster/server.ts'
import type { Cluster, SimServer } from '../cluster/types.ts'
import { countFault } from '../world.ts'

const PAUSES_MS = [0, 200, 2000, 8000]
const WHOLE_MS = 60_000
const REST_MS = 2000

export function replaceAndRestore(cluster: Cluster): void {
  const { world, servers, check } = cluster
  for (const server of servers) {
    if (check.failures.length > 0) return
    countFault(world, 'host replaced')
    rebuild(cluster, [server], null)
  }
  if (check.failures.length > 0) return
  countFault(world, 'restore')
  check.restored()
  rebuild(cluster, servers, world.random.pick(servers))
}

/** @param holder the server whose disk is the backup */
function rebuild(cluster: Cluster, lost: readonly SimServer[], holder: SimServer | null): void {
  const { world, servers, check, ref } = cluster
  const { schedule, random } = world
  const { position, cluster: identity } = servers[0]!.replica!
  const wait = (ms: number): boolean => {
    schedule.runUntil(schedule.now + ms)
    return check.failures.length === 0
  }
  const starts = lost.map((server) => () => startServer(cluster, server))
  if (lost.includes(servers[0]!)) {
    ref.kill()
    ref.persisted = null
    starts.push(ref.start)
  }
  for (const server of lost) {
    crashServer(cluster, server, false)
    if (server !== holder) Object.assign(server, { disk: createDisk(), suspect: true })
  }
  while (starts.length > 0) {
    if (!wait(random.pick(PAUSES_MS))) return
    starts.splice(random.between(0, starts.length - 1), 1)[0]!()
  }
  for (const until = schedule.now + WHOLE_MS; !isWhole(cluster) && schedule.now < until;) if (!wait(REST_MS)) return
  if (servers.some(({ replica }) => replica?.cluster !== identity || replica.position < position))
    return check.fail(`V10: the cluster does not go on from position ${position}: ${describe(cluster)}`)
  if (wait(REST_MS)) checkWhole(cluster)
}
