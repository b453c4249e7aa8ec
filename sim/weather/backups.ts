/**
 * What follows `compasso restore` (E6 to E8 of src/maintenance/backup): all hosts are wiped, and some get the same backup. They
 * start in any order, and processes are killed while the others copy. Then the clients write again.
 */
import { encodeDigest } from '../../src/protocol/hash.ts'
import { levelOf } from '../../src/protocol/levels.ts'
import { isFoundedOn, restoredIdentity } from '../../src/protocol/restored.ts'
import { checkWhole, describe, isWhole } from '../checks/whole.ts'
import type { Clients } from '../cluster/clients.ts'
import { cloneDisk, createDisk, type Disk, markFiles } from '../cluster/disk.ts'
import { sync } from '../cluster/file.ts'
import { crashServer, startServer } from '../cluster/server.ts'
import type { Cluster, SimServer } from '../cluster/types.ts'
import { countFault } from '../world.ts'

const PAUSES_MS = [0, 200, 2000, 8000]
const BETWEEN_KILLS_MS = [20, 100, 400, 2000]
const MOST_KILLS = 4
const WHOLE_MS = 60_000
const REST_MS = 2000

export function restoreBackup(cluster: Cluster, clients: Clients): void {
  const { world, servers, check, ref } = cluster
  const { schedule, random } = world
  const wait = (ms: number): boolean => {
    if (check.failures.length === 0) schedule.runUntil(schedule.now + ms)
    return check.failures.length === 0
  }
  const settle = (): boolean => {
    const until = schedule.now + WHOLE_MS
    while ((clients.busy > 0 || world.underway > 0 || !isWhole(cluster)) && schedule.now < until && wait(REST_MS));
    if (wait(REST_MS)) checkWhole(cluster)
    return wait(0)
  }
  if (!wait(0)) return
  countFault(world, 'backup restored')
  const holder = random.pick(servers)
  const backup = restoredDisk(holder)
  const { cluster: restored, position } = backup.saved!.checkpoint
  // Then the only disk with the backup is too slow to record the first view before it loses power.
  holder.isStalled = random.chance(0.3)
  ref.kill()
  ref.persisted = null
  for (const server of servers) {
    crashServer(cluster, server, false)
    const disk = server === holder || (!holder.isStalled && random.chance(0.3)) ? cloneDisk(backup) : createDisk()
    Object.assign(server, { disk, suspect: true })
  }
  // A view that is still on its way would name the old cluster to an empty server.
  if (!wait(REST_MS)) return
  check.refounded()
  const starts = [ref.start, ...servers.map((server) => () => startServer(cluster, server))]
  while (starts.length > 0 && wait(random.pick(PAUSES_MS))) starts.splice(random.between(0, starts.length - 1), 1)[0]!()
  for (const until = schedule.now + WHOLE_MS; !ref.state?.view && schedule.now < until && wait(10););
  if (holder.isStalled || random.chance(0.5)) {
    // Another server has lines of the backup, and perhaps no disk has the record of a view yet.
    const hasLines = ({ replica }: SimServer): boolean => replica?.copying.received != null || replica?.active === true
    for (const until = schedule.now + WHOLE_MS; !servers.some(hasLines) && schedule.now < until && wait(1););
    crashServer(cluster, holder, true)
    holder.isStalled = false
    startServer(cluster, holder)
  }
  for (let kills = random.between(0, MOST_KILLS); kills > 0; kills--)
    if (wait(random.between(0, random.pick(BETWEEN_KILLS_MS)))) restartOne(cluster)
  if (!settle()) return
  if (servers.some(({ replica }) => !isFoundedOn(replica!.cluster, restored) || replica!.position < position))
    return check.fail(`E6: no new cluster goes on from position ${position}: ${describe(cluster)}`)
  clients.resume()
  wait(REST_MS)
  clients.stop()
  if (settle()) check.finish()
}

function restartOne(cluster: Cluster): void {
  const { world, servers, ref } = cluster
  if (world.random.chance(0.25)) {
    ref.kill()
    return ref.start()
  }
  const server = world.random.pick(servers)
  crashServer(cluster, server, world.random.chance(0.5))
  startServer(cluster, server)
}

/** As src/maintenance/backup/checkpoint.ts makes it: the public files and the archive, without a journal. */
export function restoredDisk({ disk, replica }: SimServer): Disk {
  const { cluster: old, position, clock, known, state } = replica!
  const digest = encodeDigest(replica!.digest)
  const { files, archive } = cloneDisk(disk)
  for (const file of files.values()) sync(file, file.length)
  const cluster = restoredIdentity(old, digest, { position, views: known!.number })
  const checkpoint = { cluster, position, ordered: {}, digest, clock }
  const saved = { checkpoint, files: markFiles(disk), base: disk.saved!.base, damaged: false }
  return { ...createDisk(), files, archive, saved, pledged: levelOf(state) }
}
