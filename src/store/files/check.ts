/**
 * Checks a server's public files against the lengths and checksums that its last checkpoint has recorded. The public
 * files `<log>.jsonl` contain the ordered events, one line each, and are the same on all servers. So that a long
 * history does not delay a start, `checkFiles` may check only the end of each file, and `checkSlowly` reads the rest
 * while the server runs. Old checkpoints have one SHA-256 for each file instead of checksums of blocks, and such a file
 * is always read completely.
 */
import { type FileHandle, open, readdir } from 'node:fs/promises'
import { setTimeout as sleep } from 'node:timers/promises'
import { NEWLINE, parseLine } from '../../core/records/lines.ts'
import { BLOCK_BYTES, BlockSums, type Checksummed } from '../../core/records/sums.ts'
import { DamageError, reading } from '../../platform/disk/damage.ts'
import { publicPath } from './files.ts'
import { type Readable, readRange } from './lines.ts'
import { checkedFile, DigestCheck, type FileState, type HashedState } from './sums.ts'

const CHUNK_BYTES = 1 << 20
const BUFFER_BYTES = CHUNK_BYTES + 2 * BLOCK_BYTES
/**
 * The pause between two chunks of a background check. It limits the check to 100 MB per second and a few percent of a
 * core.
 */
const PAUSE_MS = 10
const SEARCH_BYTES = 4 << 20
export const PUBLIC_FILE_NAME = /^(?!journal-)([a-z_]{1,64})\.jsonl$/

/** A public file that matches its checkpoint. */
export type CheckedFile = {
  handle: FileHandle
  /** The length that the checkpoint has recorded. Bytes after it are not checked. */
  bytes: number
  /** The checksums of that part. */
  sums: BlockSums
  /** The number of bytes at the beginning that are not checked yet. They are checked whenever they are read. */
  uncheckedBytes: number
}

/**
 * How many bytes at the end of a file are checked before the server starts: one number for all logs, or one for each.
 */
export type BytesToCheck = number | ((log: string) => number)

/** `state` is what the checkpoint has recorded of the file, and `text` describes the damage. */
export type DamagedFile = { log: string; state: FileState; text: string }

/**
 * Checks every public file of a directory, and that none is missing.
 * @param states the length and checksums of each file at the checkpoint
 * @param bytesToCheck how many bytes at the end of each file to check now; `checkSlowly` checks the others
 * @returns the undamaged files, open for reading, and the damaged ones
 */
export async function checkFiles(
  directory: string,
  states: Readonly<Record<string, FileState>>,
  bytesToCheck: BytesToCheck,
): Promise<{ intact: Map<string, CheckedFile>; damaged: DamagedFile[] }> {
  const existingLogs = (await readdir(directory))
    .map((name) => PUBLIC_FILE_NAME.exec(name)?.[1])
    .filter((log) => log !== undefined)
  const intact = new Map<string, CheckedFile>()
  const damaged: DamagedFile[] = []
  for (const log of [...new Set([...existingLogs, ...Object.keys(states)])].sort()) {
    const state = states[log]
    try {
      if (!existingLogs.includes(log)) throw new DamageError(`${log}.jsonl is missing`)
      intact.set(
        log,
        await checkFile(directory, log, state, typeof bytesToCheck === 'number' ? bytesToCheck : bytesToCheck(log)),
      )
    } catch (error) {
      // Damage is returned for repair only if the checkpoint says what the file must contain.
      if (!(error instanceof DamageError) || state === undefined) {
        await closeFiles(intact)
        throw error
      }
      damaged.push({ log, state, text: error.message })
    }
  }
  return { intact: intact, damaged }
}

/** Closes checked files. */
export async function closeFiles(files: ReadonlyMap<string, CheckedFile>): Promise<void> {
  for (const { handle } of files.values()) await handle.close()
}

async function checkFile(
  directory: string,
  log: string,
  state: FileState | undefined,
  bytesToCheck: number,
): Promise<CheckedFile> {
  const handle = await open(publicPath(directory, log))
  // The file was created after the checkpoint, so there is nothing to compare it with.
  if (state === undefined) return { handle, bytes: 0, sums: new BlockSums(), uncheckedBytes: 0 }
  const { bytes } = state
  try {
    const { size } = await handle.stat()
    if (size < bytes) throw new DamageError(`${log}.jsonl was truncated at byte ${size}; it had ${bytes} bytes`)
    if ('sha256' in state) return { handle, bytes, sums: await checkDigest(handle, log, state), uncheckedBytes: 0 }
    const sums = BlockSums.from(state)
    const uncheckedBytes = Math.max(0, bytes - bytesToCheck)
    await checkRange(checkedFile(sums, log, handle.fd), uncheckedBytes, bytes)
    return { handle, bytes, sums, uncheckedBytes: uncheckedBytes }
  } catch (error) {
    await handle.close()
    throw error
  }
}

/** Whether a file begins with bytes of the expected length and checksums. False if the signal is aborted. */
export async function matchesChecksums(path: string, expected: Checksummed, signal?: AbortSignal): Promise<boolean> {
  const handle = await open(path).catch(() => null)
  if (handle === null) return false
  try {
    await checkRange(checkedFile(BlockSums.from(expected), 'staged', handle.fd), 0, expected.bytes, signal)
    return !signal?.aborted
  } catch (error) {
    if (error instanceof DamageError) return false
    throw error
  } finally {
    await handle.close()
  }
}

/** Checks a part of a file by reading it. @throws {DamageError} */
async function checkRange(file: Readable, from: number, to: number, signal?: AbortSignal): Promise<void> {
  // A thread reads the next chunk into one buffer while this thread compares the chunk in the other.
  const buffers = [Buffer.allocUnsafeSlow(BUFFER_BYTES), Buffer.allocUnsafeSlow(BUFFER_BYTES)] as const
  const read = (offset: number): Promise<unknown> =>
    file.read(offset, Math.min(offset + CHUNK_BYTES, to), buffers[((offset - from) / CHUNK_BYTES) & 1])
  let next = read(from)
  for (let offset = from; offset < to; offset += CHUNK_BYTES) {
    const chunk = next
    next = read(offset + CHUNK_BYTES)
    // An error is thrown by the `await` below, not here.
    next.catch(() => {})
    await chunk
    if (signal?.aborted) return
  }
}

/**
 * Checks the part that `checkFiles` left out, slowly, while the server runs. Reading is enough, because a `Readable`
 * compares every block that it reads with the block's checksum.
 * @param currentFile is called for each chunk, since a repair may replace the file
 * @param signal ends the check early
 * @throws {DamageError}
 */
export async function checkSlowly(
  currentFile: () => Readable,
  uncheckedBytes: number,
  signal: AbortSignal,
): Promise<void> {
  if (uncheckedBytes === 0) return
  const buffer = Buffer.allocUnsafeSlow(BUFFER_BYTES)
  for (let offset = 0; offset < uncheckedBytes && !signal.aborted; offset += CHUNK_BYTES) {
    await currentFile().read(offset, Math.min(offset + CHUNK_BYTES, uncheckedBytes), buffer)
    await sleep(PAUSE_MS)
  }
}

/** Compares a file with the single SHA-256 of an old checkpoint. @returns the checksums of its blocks */
async function checkDigest(handle: FileHandle, log: string, state: HashedState): Promise<BlockSums> {
  const check = new DigestCheck()
  for (let offset = 0; offset < state.bytes; offset += CHUNK_BYTES) {
    const upTo = Math.min(offset + CHUNK_BYTES, state.bytes)
    check.update(await reading(`${log}.jsonl, bytes ${offset} to ${upTo}`, () => readRange(handle.fd, offset, upTo)))
  }
  if (!check.matches(state))
    throw new DamageError(`${log}.jsonl, bytes 0 to ${state.bytes} differ from the checkpoint (SHA-256)`)
  return check.sums
}

/** Describes a file's damage, with the first invalid line if there is one. */
export async function describeDamage(directory: string, { log, state, text }: DamagedFile): Promise<string> {
  const handle = await open(publicPath(directory, log)).catch(() => null)
  if (handle === null) return text
  try {
    const { size } = await handle.stat()
    const wrongOffset = size < state.bytes ? null : await findWrongLine(handle, log, state.bytes)
    return wrongOffset === null ? text : `${log}.jsonl, byte ${wrongOffset}: an invalid or misplaced line; ${text}`
  } catch {
    return text
  } finally {
    await handle.close()
  }
}

/** The offset of the first line that is invalid or out of order; null if there is none. */
async function findWrongLine(handle: FileHandle, log: string, length: number): Promise<number | null> {
  let position = 0
  for (let offset = 0; offset < length;) {
    const chunk = await readRange(handle.fd, offset, Math.min(offset + SEARCH_BYTES, length))
    let start = 0
    for (let end = chunk.indexOf(NEWLINE) + 1; end > 0; end = chunk.indexOf(NEWLINE, start) + 1) {
      const line = parseLine(chunk.toString('utf8', start, end), log)
      if (line === null || line.n <= position) return offset + start
      position = line.n
      start = end
    }
    if (start === 0) return offset
    offset += start
  }
  return null
}
