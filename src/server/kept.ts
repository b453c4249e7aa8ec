/** What readers may see of a server's files: nothing that has expired (K7), and nothing that is erased (K8). */
import { type Page, queryLines } from '../platform/files/query.ts'
import type { Whole } from '../platform/files/whole.ts'
import { hiddenBy } from '../protocol/erasure.ts'
import type { Application, Query } from '../protocol/service.ts'
import type { Storage, StorageState } from '../protocol/storage.ts'

export type Stored = {
  /** A log's pieces and live file; null if it has neither. */
  whole(log: string): Whole | null
  /** Whether lines of a log are waiting for disk space. */
  isBehind(log: string): boolean
}

export type Kept = {
  readable(log: string): Whole | null
  /**
   * @param upTo the last position that the page may contain
   * @returns the page and the position up to which it is complete. While the disk is full, the file may lack lines;
   * then `stale` is true and the position is null.
   * @throws {DamageError} if the file is damaged there
   */
  query(query: Query, upTo: number): Promise<Page & { position: number | null; stale: boolean }>
  /** The position of the newest erasure; 0 if there is none. What was read before it may be gone. */
  erasedAt(): number
}

export function createKept(stored: Stored, state: StorageState, { pluginLogs = [] }: Application): Kept {
  // Files and erasures are taken in the same tick, because a switch changes both.
  const readable = (log: string): Whole | null => {
    const file = stored.whole(log)
    const hidden = pluginLogs.includes(log) ? null : hiddenBy(state.storage)
    if (file === null || hidden === null) return file
    return { ...file, isErased: (n, fields) => hidden(log, n, fields) !== undefined }
  }
  return {
    readable,
    async query(query, upTo) {
      const stale = stored.isBehind(query.log)
      return { ...(await queryLines(readable(query.log), query, upTo)), position: stale ? null : upTo, stale }
    },
    erasedAt: () => newestErasure(state.storage),
  }
}

const newestErasure = ({ open, receipts }: Storage): number => Math.max(0, ...[...open, ...receipts].map(({ n }) => n))
