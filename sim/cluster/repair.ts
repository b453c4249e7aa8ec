/**
 * Repairs a damaged public file, or one of the archive: the server asks the others for the file's first bytes until one
 * sends bytes that match. If that server has a newer compacted snapshot, nobody may have them any more, and everything
 * is set aside.
 */
import { crc32 } from 'node:zlib'
import { BlockSums } from '../../src/core/records/sums.ts'
import { ARCHIVE, filesOf, manifestName } from '../../src/store/compaction/manifest.ts'
import { carry } from '../weather/network.ts'
import { fileAt, readBase, sha256Of } from './archive.ts'
import { type Disk, setAside } from './disk.ts'
import { contents, fileOf } from './file.ts'
import { type Cluster, isUp, type SimServer } from './types.ts'

const ASK_AGAIN_MS = 300

/** The first `length` bytes of a file. */
export type Wanted = { path: string; length: number; matches(bytes: Buffer): boolean; put(bytes: Buffer): void }

function bytesIn(disk: Disk, { path, length, matches }: Wanted): Buffer | null {
  const file = fileAt(disk, path)
  const bytes = file && contents(file).subarray(0, length)
  return bytes !== undefined && matches(bytes) ? bytes : null
}

/** The first file that does not match server.json or the manifest. */
export function findDamagedFile(disk: Disk): Wanted | null {
  if (disk.saved === null || disk.saved.damaged) return null
  const { base, files } = disk.saved
  // On a real disk a repaired file is a new one, fsynced and renamed, so it is durable at once.
  const archived = (name: string, length: number, matches: Wanted['matches']): Wanted => {
    return { path: `${ARCHIVE}/${name}`, length, matches, put: (bytes) => disk.archive.set(name, fileOf(bytes)) }
  }
  const manifest = readBase(disk)?.manifest
  if (base !== null && manifest === undefined)
    return archived(manifestName(base.cut), Number.POSITIVE_INFINITY, (bytes) => sha256Of(bytes) === base.sha256)
  const pieces = [...(manifest ? filesOf(manifest) : [])].map(([name, { bytes: length, sums }]) =>
    archived(name, length, (bytes) => bytes.length === length && sumsOf(bytes) === sums),
  )
  const live = [...files].map(([log, { length, checksum }]): Wanted => {
    return {
      path: `${log}.jsonl`,
      length,
      matches: (bytes) => bytes.length === length && (length === 0 || crc32(bytes) === checksum),
      put: (bytes) => disk.files.set(log, fileOf(bytes, disk.files.get(log)?.from)),
    }
  })
  return [...pieces, ...live].find((wanted) => bytesIn(disk, wanted) === null) ?? null
}

export function sumsOf(bytes: Uint8Array): string {
  const sums = new BlockSums()
  sums.update(bytes)
  return sums.encode().sums
}

/** @param done takes what has happened, for counting */
export function repairFile(cluster: Cluster, server: SimServer, wanted: Wanted, done: (kind: string) => void): void {
  const { world } = cluster
  const { life, disk } = server
  const ask = (): void => {
    if (server.life !== life || !server.repairing) return
    world.schedule.after(ASK_AGAIN_MS, ask)
    const others = cluster.servers.filter((other) => other !== server && isUp(other))
    if (others.length === 0) return
    const giver = world.random.pick(others)
    carry(world, server.name, giver.name, 'direct', () => {
      if (giver.replica === null) return
      const found = bytesIn(giver.disk, wanted)
      if (found === null && (giver.disk.saved?.base?.cut ?? 0) <= (disk.saved?.base?.cut ?? 0)) return
      const bytes = found && Buffer.from(found)
      carry(world, giver.name, server.name, 'direct', () => {
        if (server.life !== life || !server.repairing) return
        if (bytes === null) {
          setAside(disk)
          return done('damaged file replaced meanwhile')
        }
        wanted.put(bytes)
        done(wanted.path.startsWith(ARCHIVE) ? 'archive repaired' : 'public file repaired')
      })
    })
  }
  ask()
}
