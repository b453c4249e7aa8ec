/**
 * Decides when to write the state cache, and uses it at the start. The services' state, such as users and queues, is
 * computed by "folding": applying the stored events in order. The state cache is a copy of that state at a checkpoint,
 * so that a start folds only the later lines. Each server writes its own, and needs none, because the last compaction's
 * snapshot and the log files always have everything. The file's name and the log messages call the state cache a
 * "snapshot", and the compaction's snapshot the "base".
 *
 * - S1: A state cache and the lines after it give the same state as a fold of all lines.
 * - S2: A state cache counts only if it is intact, has this version's format and services, is not ahead of the
 *   checkpoint, and was made from exactly the beginnings of these files. It replaces the last one only when a start
 *   would use it. No failure with a state cache stops a server.
 * - S3: Making one does not block the event loop for long, and needs no second state in memory. Only the queues' jobs
 *   are copied at once, 80 bytes for each, which is slow if hundreds of thousands are delayed or dead.
 *
 * A state cache is captured in memory when a checkpoint begins, and written once that checkpoint is durable.
 */

import type { FoldFrom } from '../../core/restart/fold.ts'
import type { Checkpoint } from '../../core/types.ts'
import { isWatched } from '../../core/writes/applying.ts'
import type { Logger } from '../../platform/logger/logger.ts'
import { inCluster } from '../../protocol/levels.ts'
import { type Application, firstLine } from '../../protocol/service.ts'
import type { Capture } from '../../protocol/snapshot.ts'
import { archivedOf, type Manifest } from '../compaction/manifest.ts'
import type { SnapshotState } from '../compaction/state-file.ts'
import type { PublicFiles } from '../files/files.ts'
import type { Readable } from '../files/lines.ts'
import { readState } from './fold.ts'
import {
  type CacheHeader,
  cachedLogs,
  cacheHeaderOf,
  readStateCache,
  tidyStateCache,
  writeStateCache,
} from './state-cache-file.ts'

/** Fewer bytes of lines are not worth a state cache: a start folds them in about a third of a second. */
const CACHE_AFTER_BYTES = 16 << 20
/** The lines since a state cache must also be this many times its size, so that a large state is written rarely. */
const GROWTH_FACTOR = 3
/** A compaction stores the state too, and needs the memory. So a state cache is due this much later beside one. */
const WHILE_COMPACTING = 4
/** How long a stop waits for a state cache. The whole process has 5 s. */
const STOP_MS = 1000
const DROPPED = new Error('the snapshot is no longer wanted')

/** The state at a checkpoint, and how a start has obtained it. */
export type LoadedState = {
  state: unknown
  /** The state cache that was used. */
  cache: { position: number; bytes: number } | null
  /** Why the state cache was not used, if there is one. */
  ignoredBecause: string | null
  /** How many bytes of the built-in services' files were folded. */
  foldedBytes: number
  /** The lengths of the files at the checkpoint. */
  lengths: Map<string, number>
}

/**
 * Finds the state at a checkpoint. Changes nothing in the directory.
 * @param files all live files, up to the checkpoint
 * @param stateFile the state that the last compaction has stored, if any. The fold may change it in place.
 * @throws {DamageError} if a line cannot be read
 */
export async function loadState(
  directory: string,
  app: Application,
  files: readonly Readable[],
  { cluster, position }: Pick<Checkpoint, 'cluster' | 'position'>,
  stateFile: SnapshotState | null = null,
): Promise<LoadedState> {
  const lengths = new Map(files.map(({ log, length }) => [log, length]))
  const folded: LoadedState = { state: null, cache: null, ignoredBecause: null, foldedBytes: 0, lengths }
  let from: FoldFrom = {
    state: stateFile?.state ?? inCluster(app.create(), cluster),
    position: stateFile?.checkpoint.position ?? 0,
  }
  let covered: CacheHeader['files'] = {}
  try {
    const stored = await readStateCache(directory, app, files, position)
    // A state cache from before the last compaction is useless, because the snapshot's state is newer.
    if (stored !== null && stored.head.position >= from.position) {
      const { head, body } = stored
      const state = app.create()
      app.stateCodec.restore(body, state)
      from = { state, position: head.position }
      covered = head.files
      folded.cache = { position: head.position, bytes: body.length }
    }
  } catch (error) {
    folded.ignoredBecause = firstLine(error)
  }
  const counted = files.map(countingReads)
  folded.state = await readState(app, counted, from)
  // The bytes read include those of the search for the first line, so they are capped by the bytes after the cache.
  for (const { log, length, count } of counted)
    if (cachedLogs(app).includes(log)) folded.foldedBytes += Math.min(count.bytes, length - (covered[log]?.[0] ?? 0))
  return folded
}

function countingReads(file: Readable): Readable & { count: { bytes: number } } {
  const count = { bytes: 0 }
  const read: Readable['read'] = async (start, end, buffer) => {
    const bytes = await file.read(start, end, buffer)
    count.bytes += bytes.length
    return bytes
  }
  return { ...file, read, count }
}

export type StateCacheOptions = {
  directory: string
  app: Application
  logger: Logger
  /** `CACHE_AFTER_BYTES` by default. */
  cacheAfterBytes?: number
}

export type StateCache = {
  /**
   * Captures the state if a state cache is due. Call this as a checkpoint begins.
   * @param position the checkpoint's position; the state must include exactly the events up to it
   * @param lengths those of the public files at the checkpoint
   * @returns what to call when the checkpoint is durable
   */
  begin(position: number, lengths: Readonly<Record<string, { bytes: number }>>): () => void
  /** Deletes the state cache, and gives up one that is being written. */
  drop(): Promise<void>
  /** Counts only the lines after a new snapshot, which has a state file of its own. */
  countFrom(manifest: Manifest): void
  /** Lets a state cache that is being written end, or gives it up. The public files must still be open. */
  close(): Promise<void>
}

/** Logs how the start has obtained the state, deletes an unusable state cache, and returns the writer of new ones. */
export async function startStateCache(
  options: StateCacheOptions,
  files: PublicFiles,
  { state, cache, ignoredBecause, foldedBytes, lengths }: LoadedState,
): Promise<StateCache> {
  const { directory, app, logger, cacheAfterBytes = CACHE_AFTER_BYTES } = options
  const hasSnapshot = files.archive.manifest !== null
  if (cache !== null) logger.info(cache, 'the state is loaded from the snapshot and the lines after it')
  else if (ignoredBecause !== null)
    logger.warn(
      `the snapshot is ignored, and all lines ${hasSnapshot ? 'after the base ' : ''}were folded: ${ignoredBecause}`,
    )
  else if (foldedBytes >= cacheAfterBytes && !hasSnapshot) logger.info('there is no snapshot, so all lines were folded')
  await tidyStateCache(directory, ignoredBecause !== null)

  /** The bytes of lines that have been folded since the last state cache, or the last attempt at one. */
  let bytesSinceCache = foldedBytes
  let cacheBytes = cache?.bytes ?? 0
  let capture: Capture | null = null
  let writing = Promise.resolve()
  let pendingDrops = 0
  let closing = new AbortController()

  const warn = (error: unknown): void =>
    logger.warn(`no snapshot was written, so the next start folds more lines: ${firstLine(error)}`)
  const release = (): void => {
    capture?.release()
    capture = null
  }
  const write = async (position: number, { format, pieces }: Capture, signal: AbortSignal): Promise<void> => {
    const head = await cacheHeaderOf(app, files.readable(), position)
    cacheBytes = await writeStateCache(directory, { ...head, format }, pieces, signal)
    logger.info({ position, bytes: cacheBytes }, 'wrote a snapshot')
  }
  return {
    begin(position, currentLengths) {
      for (const log of cachedLogs(app)) {
        const bytes = currentLengths[log]?.bytes ?? 0
        const grownBytes = bytes - (lengths.get(log) ?? 0)
        // Only lines that a start would apply count: those of logs that always change the state (`folds`), and those of
        // a log that changes it only at times, while it does (`isWatched`).
        if (grownBytes > 0 && (app.folds.has(log) || isWatched({ app, state }, log))) bytesSinceCache += grownBytes
        lengths.set(log, bytes)
      }
      const storage = app.compactable?.storage(state)
      const dueBytes = Math.max(cacheAfterBytes, GROWTH_FACTOR * cacheBytes) * (storage?.pending ? WHILE_COMPACTING : 1)
      if (capture !== null || pendingDrops > 0 || bytesSinceCache < dueBytes) return () => {}
      // `lingering` lists the erasures whose lines are still in this server's files. A state cache cannot store them,
      // so a start from it would show the erased lines again.
      if (storage?.lingering.length) return () => {}
      bytesSinceCache = 0
      try {
        capture = app.stateCodec.capture(state)
      } catch (error) {
        warn(error)
        return () => {}
      }
      const { signal } = closing
      const onWriteFailure = (error: unknown): void => (signal.reason === DROPPED ? undefined : warn(error))
      return () => {
        if (capture !== null && signal.reason !== DROPPED)
          writing = write(position, capture, signal).catch(onWriteFailure).finally(release)
      }
    },
    drop() {
      closing.abort(DROPPED)
      closing = new AbortController()
      pendingDrops++
      writing = writing
        .then(release)
        .then(() => tidyStateCache(directory, true))
        .finally(() => pendingDrops--)
      return writing
    },
    countFrom(manifest) {
      bytesSinceCache = 0
      for (const log of cachedLogs(app)) lengths.set(log, archivedOf(manifest, log).head.bytes)
    },
    async close() {
      const timer = setTimeout(() => closing.abort(new Error('the server stops')), STOP_MS)
      await writing
      clearTimeout(timer)
      release()
    },
  }
}
