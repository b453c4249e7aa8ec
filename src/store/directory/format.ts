/**
 * Reads and writes the checkpoint file `private/server.json`, and names the other files that say what a directory
 * contains. A checkpoint is a position in the order of events up to which the log files are fsynced and checksummed.
 * The file records that position, each log file's length and checksums, the current snapshot (the result of the last
 * compaction), and the segments of the write-ahead journal that must follow. It is JSON with a CRC-32, and the keys of
 * `StoredCheckpoint` are its format.
 */
import { join } from 'node:path'
import { z } from 'zod'
import { EMPTY_CHECKPOINT } from '../../core/restart/recovery.ts'
import type { Checkpoint } from '../../core/types.ts'
import { StartError } from '../../platform/base/start-error.ts'
import { replaceFile } from '../../platform/disk/atomic.ts'
import { readChecked, showChecked } from '../../platform/disk/checked-json.ts'
import { privateFolder } from '../../platform/disk/private-folder.ts'
import { isLogName } from '../../protocol/names.ts'
import { isCluster, isOrigin, NO_CLUSTER } from '../../protocol/replica.ts'
import type { SnapshotId } from '../archive/archive.ts'
import { type FileState, hasAllSums } from '../files/sums.ts'
import type { ExpectedSegment } from '../journal/segments.ts'

/**
 * Format 2 added the cluster's identity. Format 3 has checksums of the public files' blocks instead of a digest of each
 * file. Format 4 has the folder `private` (layout.ts). Format 5 has `base`, and is written only with one.
 * Format 6 is that of a marker (marker.ts), so the next one is 7.
 */
export const FORMAT = 5
/** The format of a checkpoint without a snapshot, and of a marker (marker.ts) at the oldest feature level. */
export const PLAIN_FORMAT = 4

export type StoredCheckpoint = {
  format: number
  /** The number of the server to which the directory belongs. */
  rank: number
  checkpoint: Checkpoint
  /** The current snapshot, if any. Its manifest says what is in `archive/`, and where each `<log>.jsonl` begins. */
  base?: SnapshotId
  /** The state of each public file at the checkpoint. */
  files: Record<string, FileState>
  /** The journal segments that existed when this was written, oldest first. Older segments are not needed. */
  journal: ExpectedSegment[]
  /** After a clean stop: the checksum of the file `window`, which has the ids of the latest requests (window.ts). */
  window?: number
}

const count = z.number().int().min(0)
const sha256 = z.string().regex(/^[0-9a-f]{64}$/)
export const SNAPSHOT_ID: z.ZodType<SnapshotId> = z.strictObject({ cut: z.int().min(1), sha256 })
/**
 * In `checkpoint`, `ordered` is the last ordered sequence number of each origin (a source of events), `digest` is a
 * hash of the order up to `position`, and `clock` is the Lamport clock. `cut` is the number of a compaction.
 */
const STORED_CHECKPOINT = z.strictObject({
  format: z.int().min(1).max(FORMAT),
  rank: count,
  checkpoint: z.strictObject({
    cluster: z.string().refine(isCluster, 'not the identity of a cluster').default(NO_CLUSTER),
    position: count,
    ordered: z.record(z.string().refine(isOrigin, 'not an origin'), count),
    digest: z.string().regex(/^[0-9a-f]{16}$/),
    clock: count,
  }),
  base: SNAPSHOT_ID.optional(),
  files: z.record(
    z.string().refine(isLogName, 'not the name of a public file'),
    z.union([
      z.strictObject({ bytes: count, sums: z.string() }).refine(hasAllSums, 'not one checksum for each block'),
      z.strictObject({ bytes: count, sha256 }),
    ]),
  ),
  journal: z.array(z.strictObject({ segment: count, groups: count, bytes: count })).min(1),
  window: count.optional(),
})

/** The checkpoint file of the built-in engine, with which the servers order the events themselves. */
export const BUILTIN_CHECKPOINT_FILE = 'server.json'
export const checkpointPath = (directory: string): string => join(privateFolder(directory), BUILTIN_CHECKPOINT_FILE)

/** Replaces `server.json`, durably. */
export const writeCheckpointFile = (directory: string, stored: StoredCheckpoint): Promise<void> =>
  replaceFile(checkpointPath(directory), showChecked(stored))

/** The checkpoint file of a server that follows an external log on etcd or RabbitMQ. */
export const LOG_CHECKPOINT_FILE = 'log.json'
export const logCheckpointPath = (directory: string): string => join(privateFolder(directory), LOG_CHECKPOINT_FILE)

/** This file is in the data directory while `compasso new-log` changes the servers' directories. */
export const planPath = (dataDir: string): string => join(dataDir, 'new-log.json')

/** `compasso restore` fills the first of these folders and renames it to the second, which a server then takes. */
export const restoringPath = (dataDir: string): string => join(dataDir, 'restoring')
export const restoredPath = (dataDir: string): string => join(dataDir, 'restored')
/** `compasso salvage` has its result here while it deletes the damaged folder, and then makes it the restored one. */
export const salvagedPath = (dataDir: string): string => join(dataDir, 'salvaged')
/** The rank in the checkpoint of a restored folder that no server has taken yet. */
export const ANY_RANK = 0

export type CheckpointFile = typeof BUILTIN_CHECKPOINT_FILE | typeof LOG_CHECKPOINT_FILE

/**
 * A server of formats 1 to 3 leaves this file if it finds damage while it runs. The next start then checks everything
 * before it uses anything.
 */
export const suspectPath = (directory: string): string => join(privateFolder(directory), 'suspect')

/** The content of `server.json` for a new directory. */
export const initialCheckpoint = (rank: number): StoredCheckpoint => ({
  format: PLAIN_FORMAT,
  rank,
  checkpoint: EMPTY_CHECKPOINT,
  files: {},
  journal: [{ segment: 1, groups: 0, bytes: 0 }],
})

/**
 * Parses and validates the text of a checkpoint file.
 * @throws {StartError} if a newer version wrote it
 * @throws an error that says what is wrong with it
 */
export function parseCheckpoint(text: string, path: string): StoredCheckpoint {
  // Early versions kept the services' state in a file `registry.json`, and its digest here.
  const { registry: _, ...value } = readChecked(text) as Partial<StoredCheckpoint> & { registry?: unknown }
  refuseNewer(value.format, path)
  const result = STORED_CHECKPOINT.safeParse(value)
  if (result.success)
    return { ...(result.data as StoredCheckpoint), format: result.data.base === undefined ? PLAIN_FORMAT : FORMAT }
  const issue = result.error.issues[0]!
  throw new Error(`${issue.path.join('.') || 'it'}: ${issue.message}`)
}

/** @throws {StartError} if a file's format is that of a newer version */
export function refuseNewer(format: unknown, path: string): void {
  if (!(Number(format) <= FORMAT))
    throw new StartError(`${path} has format ${format}, of a newer version; this one knows formats up to ${FORMAT}`)
}
