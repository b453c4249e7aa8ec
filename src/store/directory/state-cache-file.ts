/**
 * Reads and writes the state cache, a disposable copy of the services' state that spares a start from applying all
 * stored events. Its file is `private/snapshot`, although it has nothing to do with a compaction's snapshot. It
 * contains a line of JSON that says which log files the state was made from, the state, and the CRC-32 of both (four
 * bytes, little-endian). Servers that write it at the same position in the order of events write the same bytes.
 */
import { open, readFile, rename, rm } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { isDeepStrictEqual } from 'node:util'
import { crc32 } from 'node:zlib'
import { NEWLINE } from '../../core/records/lines.ts'
import { foldedLogs } from '../../core/restart/fold.ts'
import { syncPath } from '../../platform/disk/atomic.ts'
import { ifMissing } from '../../platform/disk/missing.ts'
import { privateFolder } from '../../platform/disk/private-folder.ts'
import type { Application } from '../../protocol/service.ts'
import { offsetAfter, type Readable } from '../files/lines.ts'

export const stateCachePath = (directory: string): string => join(privateFolder(directory), 'snapshot')
const temporaryPath = (directory: string): string => `${stateCachePath(directory)}.new`

const SUM_BYTES = 4

/** For each log file that has lines up to a position: their length and checksum. */
type SourceFiles = Record<string, [bytes: number, checksum: number]>
/**
 * The first line of the file. `rules` lists the services whose events have made the state, and `position` is the number
 * of the last event that the state includes.
 */
export type CacheHeader = { format: number; rules: readonly string[]; position: number; files: SourceFiles }

/** The logs whose events change the state ("are folded"), except those of plug-ins, whose state is not cached. */
export const cachedLogs = (app: Application): string[] =>
  foldedLogs(app)
    .filter((log) => !app.pluginLogs?.includes(log))
    .sort()

/** Describes the log files up to a position. @param files must have all lines up to `position` */
export async function cacheHeaderOf(
  app: Application,
  files: readonly Readable[],
  position: number,
): Promise<CacheHeader> {
  const { format, rules } = app.stateCodec
  const sources: SourceFiles = {}
  for (const log of cachedLogs(app)) {
    const file = files.find((candidate) => candidate.log === log)
    const bytes = file === undefined ? 0 : await offsetAfter(file, position)
    if (bytes > 0) sources[log] = [bytes, await file!.checksum!(bytes)]
  }
  return { format, rules, position, files: sources }
}

/**
 * Replaces the state cache, durably. The event loop turns after each piece. A crash or an error leaves the old one.
 * @returns its size in bytes
 */
export async function writeStateCache(
  directory: string,
  head: CacheHeader,
  pieces: Iterable<Uint8Array>,
  signal?: AbortSignal,
): Promise<number> {
  const path = temporaryPath(directory)
  let size = 0
  let sum = 0
  try {
    const file = await open(path, 'w')
    const append = (bytes: Uint8Array): Promise<void> => {
      signal?.throwIfAborted()
      size += bytes.length
      sum = crc32(bytes, sum)
      return file.writeFile(bytes)
    }
    try {
      await append(Buffer.from(`${JSON.stringify(head)}\n`))
      for (const piece of pieces) await append(piece)
      const trailer = Buffer.alloc(SUM_BYTES)
      trailer.writeUInt32LE(sum)
      await append(trailer)
      await file.sync()
    } finally {
      await file.close()
    }
    await rename(path, stateCachePath(directory))
  } catch (error) {
    await removeQuietly(path)
    throw error
  }
  await syncPath(dirname(path))
  return size
}

/** Splits the bytes of the file. @throws if they are damaged */
export function splitStateCache(bytes: Buffer): { head: CacheHeader; body: Buffer } {
  const end = bytes.length - SUM_BYTES
  if (end <= 0 || crc32(bytes.subarray(0, end)) !== bytes.readUInt32LE(end)) throw new Error('its checksum is wrong')
  const start = bytes.indexOf(NEWLINE) + 1
  return { head: JSON.parse(bytes.toString('utf8', 0, start)), body: bytes.subarray(start, end) }
}

/**
 * Reads the state cache, if it was made from exactly the beginnings of these files.
 * @param files the public files up to the checkpoint, which is at `upTo`
 * @returns null if there is none
 * @throws an error that says why it cannot be used
 */
export async function readStateCache(
  directory: string,
  app: Application,
  files: readonly Readable[],
  upTo: number,
): Promise<{ head: CacheHeader; body: Buffer } | null> {
  const bytes = await readFile(stateCachePath(directory)).catch(ifMissing(null))
  if (bytes === null) return null
  const { head, body } = splitStateCache(bytes)
  const { format, position } = head
  const { stateCodec } = app
  if (!(format <= stateCodec.format)) throw new Error(`it has format ${format}, not ${stateCodec.format}`)
  if (!isDeepStrictEqual(head.rules, stateCodec.rules)) throw new Error('it was made with other rules or services')
  if (!(position <= upTo)) throw new Error(`its position ${position} is ahead of the checkpoint at ${upTo}`)
  const actual = await cacheHeaderOf(app, files, position)
  const differingLog = Object.keys({ ...head.files, ...actual.files }).find(
    (log) => !isDeepStrictEqual(head.files[log], actual.files[log]),
  )
  if (differingLog !== undefined) throw new Error(`it was made from another ${differingLog}.jsonl`)
  return { head, body }
}

/** Removes what a crash has left of a new state cache, and if `removesCache`, the state cache too. */
export async function tidyStateCache(directory: string, removesCache: boolean): Promise<void> {
  await removeQuietly(temporaryPath(directory))
  if (removesCache) await removeQuietly(stateCachePath(directory))
}

/** A file that cannot be removed does no harm. */
const removeQuietly = (path: string): Promise<void> => rm(path, { force: true }).catch(() => {})
