/** What readers may see of a server's files: nothing that has expired (K7), and nothing that is erased (K8). */

import { SKIPPED } from '../core/records/lines.ts'
import { hiddenBy, withholds } from '../protocol/erasure.ts'
import { refuse } from '../protocol/errors.ts'
import type { Application, Query } from '../protocol/service.ts'
import { goneUpTo, type Storage, type StorageState } from '../protocol/storage.ts'
import type { Manifest } from '../store/compaction/manifest.ts'
import type { PublicFiles } from '../store/files/files.ts'
import { MovedError } from '../store/files/moved.ts'
import type { WholeLog } from '../store/files/whole.ts'

/** For a line that is not found while its file is behind. */
export const LINES_WAIT = refuse(
  'unavailable',
  'lines are waiting for free space on the disk of this server; try again',
  'disk_full',
)

export type VisibleFiles = {
  /** That of this server's own snapshot. */
  manifest(): Manifest | null
  /** Its reads may throw a `MovedError`. */
  readable(log: string): WholeLog | null
  /** A whole file of the snapshot. @throws {MovedError} if a switch has removed it */
  readArchived(name: string): Promise<Buffer>
  /** Whether `readable` lacks lines that are waiting for room on the disk. */
  isBehind(log: string): boolean
  query(query: Query, upTo: number): ReturnType<PublicFiles['query']>
  /** The position of the newest erasure; 0 if there is none. What was read before it may be gone. */
  erasedAt(): number
  /** Whether the recipient of the direct message at a position has erased the account since. */
  isWithheld(n: number, dst: unknown): boolean
}

export function createVisibleFiles(
  files: Pick<PublicFiles, 'archive' | 'whole' | 'query' | 'isBehind'>,
  state: StorageState,
  { catalog, pluginLogs = [] }: Application,
): VisibleFiles {
  // Files and erasures are taken in the same tick, because a switch changes both.
  const readable = (log: string): WholeLog | null => {
    const file = files.whole(log)
    const hidden = pluginLogs.includes(log) ? null : hiddenBy(catalog, state.storage)
    const { policies } = state.storage
    const hasGone = policies.deletions !== undefined && (log === catalog.publications || log === SKIPPED)
    if (file === null || (hidden === null && !hasGone)) return file
    return {
      ...file,
      goneUpTo: hasGone ? (channel) => goneUpTo(policies, channel as string) : undefined,
      isErased: hidden === null ? undefined : (n, fields) => hidden(log, n, fields),
    }
  }
  let withheld = { cut: 0, positions: new Set<number>() }
  return {
    readable,
    async readArchived(name) {
      const file = files.archive.readable(name)
      if (file === null) throw new MovedError(`archive/${name} was replaced by a compaction`)
      return file.read(0, file.length)
    },
    isWithheld(n, dst) {
      const [{ manifest }, { open, lingering }] = [files.archive, state.storage]
      if (manifest !== null && manifest.cut !== withheld.cut)
        withheld = { cut: manifest.cut, positions: new Set(manifest.withheld) }
      return withheld.positions.has(n) || [...open, ...lingering].some((erasure) => withholds(erasure, n, dst))
    },
    isBehind: (log) => files.isBehind(log),
    manifest: () => files.archive.manifest,
    query: (query, upTo) => files.query(query, upTo, readable),
    erasedAt: () => newestErasure(state.storage),
  }
}

const newestErasure = ({ open, receipts }: Storage): number => Math.max(0, ...[...open, ...receipts].map(({ n }) => n))
