/**
 * K38: under load, a limit by size removes whole segments. To find the line at which a channel's size is reached, a
 * build would have to read a segment that the next compaction deletes anyway.
 */

import { LEVELS } from '../../protocol/levels.ts'
import { archivedOf, type Manifest } from './manifest.ts'
import type { JudgedFiles } from './parts.ts'

/** The messages since the last snapshot are a load if they have this share of a segment. */
const LOAD_SHARE = 1 / 4

export type StreamOptions = {
  level: number
  previous: Manifest | null
  eager: boolean
  erasures: readonly unknown[]
  /** The usual size of a segment. Without it, no channel is a stream. */
  piece?: number
}

export type Streams = {
  /** The channels that have gained messages under load. */
  channels: ReadonlySet<string>
  /** Those of them that the build leaves above their sizes. */
  oversized: Set<string>
}

export function findStreams({ catalog, logs }: JudgedFiles, options: StreamOptions): Streams {
  const { level, previous, eager, erasures, piece = Number.POSITIVE_INFINITY } = options
  const head = logs.get(catalog.publications)?.parts.at(-1)?.part
  const gained = (head?.bytes ?? 0) - archivedOf(previous, catalog.publications).head.bytes
  const isLoad = level >= LEVELS.streams && !eager && erasures.length === 0 && gained >= LOAD_SHARE * piece
  const owners = isLoad ? head!.owners.filter(({ last = 0 }) => last > (previous?.position ?? 0)) : []
  return { channels: new Set(owners.map(({ name }) => name)), oversized: new Set() }
}
