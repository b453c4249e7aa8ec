/** A follower's directory: the public files and the checkpoint `private/log.json`. The log replaces the journal. */
import { readFile, truncate } from 'node:fs/promises'
import { join } from 'node:path'
import { z } from 'zod'
import type { Found } from '../../core/log-engine/follower.ts'
import { wholeLines } from '../../core/log-engine/held.ts'
import type { FollowerCheckpoint } from '../../core/log-engine/state.ts'
import { createWindow } from '../../core/writes/window.ts'
import { StartError, unusable } from '../../platform/base/start-error.ts'
import { replaceFile, retryWhenFull, syncPath } from '../../platform/disk/atomic.ts'
import { readChecked, showChecked } from '../../platform/disk/checked-json.ts'
import { type CheckedFile, closeFiles } from '../../platform/files/check.ts'
import { PublicFiles, publicPath } from '../../platform/files/files.ts'
import { type Readable, readRange } from '../../platform/files/lines.ts'
import { hasAllSums } from '../../platform/files/sums.ts'
import { FOLLOWER_FILE, followerPath } from '../../platform/store/format.ts'
import { arrange, isFlat, type LayoutOptions } from '../../platform/store/layout.ts'
import { remember } from '../../platform/store/load.ts'
import { loadState, startSnapshots } from '../../platform/store/snapshots.ts'
import type { StoreOptions } from '../../platform/store/store.ts'
import { isLogName } from '../../protocol/names.ts'
import { isCluster, isOrigin, type Origin } from '../../protocol/replica.ts'

/** The format of the checkpoint, which servers also give each other. The marker has the directory's format. */
const FORMAT = 1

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
    }),
  }),
  files: z.record(z.string().refine(isLogName), z.object({ bytes: count, sums: z.string() }).refine(hasAllSums)),
  stopped: z.boolean().optional(),
})

/** The content of `log.json`. */
export type Saved = {
  checkpoint: FollowerCheckpoint
  files: ReturnType<PublicFiles['mark']>['files']
  /** The server has stopped cleanly, so the files have every write that it has ever acknowledged. */
  stopped?: boolean | undefined
}

export const showSaved = (saved: Saved): string => showChecked({ format: FORMAT, ...saved })

/** @throws an error that says what is wrong */
export function readSaved(text: string): Saved {
  const value = readChecked(text) as { format?: unknown }
  if (value.format !== FORMAT) throw new Error(`it has format ${value.format}, and this version knows format ${FORMAT}`)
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
    if (await isFlat(directory, FOLLOWER_FILE)) await readSavedFile(join(directory, FOLLOWER_FILE))
    await arrange(disk, FOLLOWER_FILE)
  } catch (error) {
    throw error instanceof StartError ? error : unusable((error as NodeJS.ErrnoException).path ?? directory, error)
  }
  return readSavedFile(followerPath(directory))
}

/** @returns null if the file is missing */
export async function readSavedFile(path: string): Promise<Saved | null> {
  try {
    return readSaved(await readFile(path, 'utf8'))
  } catch (error) {
    const { code, message } = error as NodeJS.ErrnoException
    if (code === 'ENOENT') return null
    if (code !== undefined) throw unusable(path, error)
    throw new StartError(`${path} cannot be used: ${message}. If other servers have the data, move the directory away`)
  }
}

export const save = ({ directory, onFull }: StoreOptions, saved: Saved): Promise<void> =>
  retryWhenFull(() => replaceFile(followerPath(directory), showSaved(saved)), onFull)

export type Directory = {
  readonly files: PublicFiles
  /** Appends lines, of which the file has the first `held` bytes already. */
  write(log: string, lines: Uint8Array, held: number): void
  /** Makes the lines that were written so far durable, and then the checkpoint. The state must be at it. */
  checkpoint(checkpoint: FollowerCheckpoint, stopped?: boolean): Promise<void>
  /** A public file, or `log.json` for a server that copies. */
  readable(log: string): Readable | null
  /** Call this after the last checkpoint. */
  close(): Promise<void>
}

/** Rebuilds the state at the checkpoint from files that match it, and opens them for writing. */
export async function openDirectory(
  disk: StoreOptions,
  saved: Saved,
  checked: ReadonlyMap<string, CheckedFile>,
): Promise<{ directory: Directory; found: Found }> {
  const { app, logger } = disk
  const files = new PublicFiles(disk)
  const held = new Map<string, Buffer>()
  for (const [log, { handle, bytes, sums }] of checked) {
    const tail = await readRange(handle.fd, bytes, (await handle.stat()).size)
    const lines = wholeLines(log, tail)
    if (lines.length > 0) held.set(log, lines)
    if (lines.length < tail.length) {
      logger.warn(`${log}.jsonl is cut at byte ${bytes + lines.length}: the bytes after it are not a whole line`)
      await truncate(publicPath(disk.directory, log), bytes + lines.length)
    }
    files.open(log, sums)
  }
  await closeFiles(checked)
  // Copied bytes may not be durable yet, and the follower is about to report this checkpoint as saved.
  await files.mark().sync()
  await syncPath(disk.directory)
  const window = createWindow()
  for (const file of files.readable()) await remember(file, window, saved.checkpoint.position)
  const folded = await loadState(disk.directory, app, files.readable(), saved.checkpoint.position)
  const snapshots = await startSnapshots(disk, files, folded)

  let last: Saved = { checkpoint: saved.checkpoint, files: saved.files }
  if (saved.stopped === true) await save(disk, last)
  let saving = Promise.resolve()
  const directory: Directory = {
    files,
    write(log, lines, held) {
      if (held > 0) checked.get(log)!.sums.update(lines.subarray(0, held))
      if (held < lines.length) files.append(log, lines.subarray(held))
    },
    checkpoint(checkpoint, stopped = false) {
      const marked = files.mark()
      const next = { checkpoint, files: marked.files }
      const writeSnapshot = snapshots.begin(checkpoint.position, marked.files)
      saving = saving.then(async () => {
        await marked.sync()
        // The name of a new file must be durable before a checkpoint lists it.
        if (Object.keys(next.files).some((log) => !Object.hasOwn(last.files, log))) await syncPath(disk.directory)
        await save(disk, stopped ? { ...next, stopped } : next)
        last = next
        writeSnapshot()
      })
      return saving
    },
    readable(log) {
      if (log !== FOLLOWER_FILE) return files.find(log)
      const bytes = Buffer.from(showSaved(last))
      return { log, length: bytes.length, read: async (start, end) => bytes.subarray(start, end) }
    },
    async close() {
      await snapshots.close()
      files.close()
    },
  }
  return { directory, found: { checkpoint: saved.checkpoint, state: folded.state, window, held } }
}
