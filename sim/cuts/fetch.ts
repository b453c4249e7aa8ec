/**
 * Fetches another server's snapshot into the staging folder, in two requests: for its manifest, and for what is missing
 * here.
 */

import { ARCHIVE, filesOf, manifestName } from '../../src/store/compaction/manifest.ts'
import type { LocalSnapshot } from '../../src/store/compaction/scheduler.ts'
import { emptyStaging, fileAt } from '../cluster/archive.ts'
import { liveFiles } from '../cluster/disk.ts'
import { contents, fileOf, type SimFile } from '../cluster/file.ts'
import type { Cluster, SimServer } from '../cluster/types.ts'
import { carry } from '../weather/network.ts'

const LIMIT_MS = 300

/**
 * @param then takes the snapshot, or false if the other server has no later one, has switched meanwhile, or is silent
 */
export function fetchBase(cluster: Cluster, server: SimServer, then: (result: LocalSnapshot | false) => void): void {
  const { world } = cluster
  const { life, disk } = server
  const ranks = [...server.replica!.peers.keys()]
  const givers = cluster.servers.filter((other) => other !== server && ranks.includes(other.rank))
  if (givers.length === 0) return then(false)
  const giver = world.random.pick(givers)
  const ask = <Reply>(answer: () => Reply | null, take: (reply: Reply) => void): void => {
    let isOpen = true
    const end = (reply: Reply | null): void => {
      if (!isOpen || server.life !== life) return
      isOpen = false
      if (reply === null) then(false)
      else take(reply)
    }
    world.schedule.after(LIMIT_MS + 20 * world.weather.delay, () => end(null))
    carry(world, server.name, giver.name, 'direct', () => {
      if (giver.scheduler === null || giver.pausedUntil > world.schedule.now) return
      const reply = answer()
      carry(world, giver.name, server.name, 'direct', () => end(reply))
    })
  }
  const own = server.scheduler!.base?.manifest.cut ?? 0
  const filesFor = (base: LocalSnapshot): Record<'files' | 'live', Map<string, SimFile>> | null => {
    if (giver.scheduler!.base?.sha256 !== base.sha256) return null
    const { manifest } = base
    const stated = filesOf(manifest)
    const names = [manifestName(manifest.cut), ...stated.keys()].filter((name) => !disk.archive.has(name))
    const copyOf = (file: SimFile, bytes?: number): SimFile => fileOf(contents(file).subarray(0, bytes), file.from)
    const files = names.map(
      (name) => [name, copyOf(fileAt(giver.disk, `${ARCHIVE}/${name}`)!, stated.get(name)?.bytes)] as const,
    )
    const heads = Object.entries(manifest.files).map(
      ([log, { head }]) => [log, copyOf(liveFiles(giver.disk).get(log)!, head.bytes)] as const,
    )
    return { files: new Map(files), live: new Map(heads) }
  }
  ask(
    () => ((giver.scheduler!.base?.manifest.cut ?? 0) > own ? giver.scheduler!.base : null),
    (base) =>
      ask(
        () => filesFor(base),
        (fetched) => {
          Object.assign(emptyStaging(disk, base.manifest.cut), fetched)
          then(base)
        },
      ),
  )
}
