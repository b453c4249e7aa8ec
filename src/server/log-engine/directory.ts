/** A follower's directory: public files, archive and the checkpoint `private/log.json`. The log replaces the journal. */
import { readFile, truncate } from 'node:fs/promises'
import { join } from 'node:path'
import { z } from 'zod'
import { wholeLines } from '../../core/log-engine/existing-lines.ts'
import type { FollowerDisk } from '../../core/log-engine/follower.ts'
import type { FollowerCheckpoint } from '../../core/log-engine/state.ts'
import { StartError, unusable } from '../../platform/base/start-error.ts'
import { replaceFile, retryWhenFull, syncPath } from '../../platform/disk/atomic.ts'
import { readChecked, showChecked } from '../../platform/disk/checked-json.ts'
import { START_EMPTY } from '../../protocol/advice.ts'
import { firstLevelOf } from '../../protocol/levels.ts'
import { isLogName } from '../../protocol/names.ts'
import { isCluster, isOrigin, type Origin } from '../../protocol/replica.ts'
import { levelIn } from '../../protocol/writes.ts'
import type { SnapshotId } from '../../store/archive/archive.ts'
import { LOG_CHECKPOINT_FILE, logCheckpointPath, SNAPSHOT_ID } from '../../store/directory/format.ts'
import { arrangeLayout } from '../../store/directory/layout.ts'
import { type CheckedDirectory, windowAt } from '../../store/directory/load.ts'
import { putMarker } from '../../store/directory/marker.ts'
import { SnapshotStore } from '../../store/directory/snapshot-store.ts'
import { loadState, startStateCache } from '../../store/directory/state-cache.ts'
import type { StoreOptions } from '../../store/directory/store.ts'
import { isFlat, type LayoutOptions } from '../../store/directory/upgrade/flat-layout.ts'
import { closeFiles } from '../../store/files/check.ts'
import { PublicFiles, publicPath } from '../../store/files/files.ts'
import { inMemory, type Readable, readRange } from '../../store/files/lines.ts'
import { hasAllSums } from '../../store/files/sums.ts'

/**
 * The format of the checkpoint, which servers also give each other. The marker has the directory's format. Format 2 has
 * `base`, and is written only with one.
 */
const FORMAT = 2
const PLAIN_FORMAT = 1

const count = z.int().min(0)
const place = { offset: count, cursor: count }
const member = z.object({
  session: z.string(),
  origin: z.custom<Origin>(isOrigin),
  batches: count,
  events: count,
  saved: count,
  heard: count,
})
const SAVED = z.object({
  checkpoint: z.object({
    cluster: z.string().refine(isCluster),
    position: count,
    digest: z.string().regex(/^[0-9a-f]{16}$/),
    clock: count,
    ledger: z.object({
      identity: z.string(),
      last: z.object({ ...place, sum: count }),
      bytes: count,
      joins: count,
      members: z.record(z.string(), member),
      writes: z.array(z.string()),
      milestones: z.array(z.object({ ...place, bytes: count })),
      erased: z.object({ ...place, cut: count }).optional(),
    }),
  }),
  base: SNAPSHOT_ID.optional(),
  files: z.record(z.string().refine(isLogName), z.object({ bytes: count, sums: z.string() }).refine(hasAllSums)),
  stopped: z.boolean().optional(),
})

/** The content of `log.json`. */
export type Saved = {
  checkpoint: FollowerCheckpoint
  /** The compaction whose manifest says what is in `archive/`, and where the live files begin. */
  base?: SnapshotId | undefined
  files: ReturnType<PublicFiles['beginCheckpoint']>['files']
  /** The server has stopped cleanly, so the files have every write that it has ever acknowledged. */
  stopped?: boolean | undefined
}

export const showSaved = (saved: Saved): string => showChecked({ format: saved.base ? FORMAT : PLAIN_FORMAT, ...saved })

export const cutOf = ({ base }: { base?: SnapshotId | null | undefined }): number => base?.cut ?? 0

/** @throws an error that says what is wrong */
export function readSaved(text: string): Saved {
  const value = readChecked(text) as { format?: unknown }
  if (value.format !== FORMAT && value.format !== PLAIN_FORMAT)
    throw new Error(`it has format ${value.format}, and this version knows formats up to ${FORMAT}`)
  const result = SAVED.safeParse(value)
  if (!result.success) throw new Error(`${result.error.issues[0]!.path.join('.')} is invalid`)
  return result.data
}

/**
 * Gives a directory its layout, and reads its checkpoint.
 * @returns null for a new directory
 */
export async function loadSaved(disk: LayoutOptions): Promise<Saved | null> {
  const { directory } = disk
  try {
    // A flat directory that cannot be used is refused before anything in it moves.
    if (await isFlat(directory, LOG_CHECKPOINT_FILE)) await readSavedFile(join(directory, LOG_CHECKPOINT_FILE))
    await arrangeLayout(disk, LOG_CHECKPOINT_FILE)
  } catch (error) {
    throw error instanceof StartError ? error : unusable((error as NodeJS.ErrnoException).path ?? directory, error)
  }
  return readSavedFile(logCheckpointPath(directory))
}

/** @returns null if the file is missing */
export async function readSavedFile(path: string): Promise<Saved | null> {
  try {
    return readSaved(await readFile(path, 'utf8'))
  } catch (error) {
    const { code, message } = error as NodeJS.ErrnoException
    if (code === 'ENOENT') return null
    if (code !== undefined) throw unusable(path, error)
    throw new StartError(`${path} cannot be used: ${message}. ${START_EMPTY}`)
  }
}

/** The checkpoint may be another server's, or the first of a cluster, so its feature level may be new here (U2). */
export const save = ({ directory, onFull }: StoreOptions, saved: Saved): Promise<void> =>
  retryWhenFull(async () => {
    const { cluster, ledger } = saved.checkpoint
    putMarker(directory, LOG_CHECKPOINT_FILE, Math.max(firstLevelOf(cluster), levelIn(ledger.writes)))
    await replaceFile(logCheckpointPath(directory), showSaved(saved))
  }, onFull)

export type Directory = {
  readonly files: PublicFiles
  readonly snapshots: SnapshotStore
  /** Appends lines, of which the file has the first `held` bytes already. */
  write(log: string, lines: Uint8Array, held: number): void
  /** Makes the lines that were written so far durable, and then the checkpoint. The state must be at it. */
  checkpoint(checkpoint: FollowerCheckpoint, stopped?: boolean): Promise<void>
  /**
   * Goes over to the prepared snapshot, as soon as no other checkpoint is under way.
   * @param checkpoint gives the current one, which must have reached the snapshot's position. If it throws, nothing
   * changes.
   */
  switch(checkpoint: () => FollowerCheckpoint): Promise<void>
  /** Saves another server's checkpoint. If its snapshot is newer, that must be prepared. Only `close` may follow. */
  adopt(saved: Saved): Promise<void>
  /** A live file, a file of the archive, or `log.json` for a server that copies. */
  readable(log: string): Readable | null
  /** Call this after the last checkpoint. */
  close(): Promise<void>
}

/** `log.json` as the service `file` gives it. */
export const readableOf = (saved: Saved): Readable => inMemory(LOG_CHECKPOINT_FILE, Buffer.from(showSaved(saved)))

/** Rebuilds the state at the checkpoint from files that match it, and opens them for writing. */
export async function openDirectory(
  disk: StoreOptions,
  saved: Saved,
  { files: checked, archive, stateFile }: CheckedDirectory,
): Promise<{ directory: Directory; found: FollowerDisk }> {
  const { app, logger } = disk
  const files = new PublicFiles(disk, archive)
  const held = new Map<string, Buffer>()
  for (const [log, { handle, bytes, sums, uncheckedBytes: unread }] of checked) {
    const tail = await readRange(handle.fd, bytes, (await handle.stat()).size)
    const lines = wholeLines(log, tail)
    if (lines.length > 0) held.set(log, lines)
    if (lines.length < tail.length) {
      logger.warn(`${log}.jsonl is truncated at byte ${bytes + lines.length}: the bytes after it are not a whole line`)
      await truncate(publicPath(disk.directory, log), bytes + lines.length)
    }
    files.open(log, sums, unread)
  }
  await closeFiles(checked)
  // Copied bytes may not be durable yet, and the follower is about to report this checkpoint as saved.
  await files.beginCheckpoint().sync()
  await syncPath(disk.directory)
  const { position } = saved.checkpoint
  const window = await windowAt(files.readable(), position, stateFile)
  const folded = await loadState(disk.directory, app, files.readable(), saved.checkpoint, stateFile)
  const stateCache = await startStateCache(disk, files, folded)
  const snapshots = await SnapshotStore.start(disk, archive, files, stateCache)

  const savedOf = (checkpoint: FollowerCheckpoint, states: Saved['files']): Saved => ({
    checkpoint,
    ...(archive.snapshotId && { base: archive.snapshotId }),
    files: states,
  })
  let last = savedOf(saved.checkpoint, saved.files)
  if (saved.stopped === true) await save(disk, last)
  const store = async (next: Saved, sync: () => Promise<void>, stopped = false): Promise<void> => {
    await sync()
    // The name of a new file must be durable before a checkpoint lists it.
    if (Object.keys(next.files).some((log) => !Object.hasOwn(last.files, log))) await syncPath(disk.directory)
    await save(disk, stopped ? { ...next, stopped } : next)
    last = next
  }
  let saving = Promise.resolve()
  /** Begins work in a tick in which no checkpoint is under way or waiting. Later ones wait for it. */
  const alone = async (work: () => Promise<void>): Promise<void> => {
    for (let awaited: unknown; awaited !== saving; await awaited) awaited = saving
    saving = work()
    return saving
  }
  const directory: Directory = {
    files,
    snapshots,
    write(log, lines, held) {
      if (held > 0) files.confirm(log, lines.subarray(0, held))
      if (held < lines.length) files.append(log, lines.subarray(held))
    },
    checkpoint(checkpoint, stopped = false) {
      const marked = files.beginCheckpoint()
      const next = savedOf(checkpoint, marked.files)
      const writeStateCache = stateCache.begin(checkpoint.position, marked.files)
      saving = saving.then(() => store(next, marked.sync, stopped)).then(writeStateCache)
      return saving
    },
    switch: (checkpoint) =>
      alone(() => {
        const now = checkpoint()
        const commit = snapshots.activate()
        const marked = files.beginCheckpoint()
        return commit(() => store(savedOf(now, marked.files), marked.sync)).catch(disk.onFailure)
      }),
    adopt: (theirs) =>
      alone(() => {
        if (cutOf(theirs) <= (archive.snapshotId?.cut ?? 0)) return save(disk, theirs)
        const commit = snapshots.activate()
        return commit(() => save(disk, theirs))
      }),
    readable: (log) => (log === LOG_CHECKPOINT_FILE ? readableOf(last) : snapshots.readable(log)),
    async close() {
      await stateCache.close()
      snapshots.close()
      files.close()
    },
  }
  return { directory, found: { checkpoint: saved.checkpoint, state: folded.state, window, existingLines: held } }
}
