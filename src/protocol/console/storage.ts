/** The answer of `GET /storage`. */
import type { SnapshotReport, StorageReport } from '../storage-tools.ts'

/** What a server's disk holds. `bytes` are those of its public files, with the archive. */
export type Stored = { base: SnapshotReport | null; bytes: number; freeBytes: number; diskFull: boolean }

export type StorageOverview = {
  /** That of a server which is up to date. While it first reads its files, the report is brief. */
  report: StorageReport
  /** `stored` is null if the server does not answer. */
  servers: { rank: number; stored: Stored | null }[]
}
