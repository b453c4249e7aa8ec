/**
 * Reads a backup that is one file: a tar archive of a backup's folder. One pass checks every byte, so the archive may
 * come through a pipe. As with `tar`, a later entry replaces an earlier one of its name.
 */

import { open } from 'node:fs/promises'
import { join } from 'node:path'
import type { ParsedTarEntry, TarHeader } from 'modern-tar'
import { BlockSums, type Checksummed } from '../../core/records/sums.ts'
import { StartError } from '../../platform/base/start-error.ts'
import { readSpace } from '../../platform/disk/space.ts'
import { showBytes } from '../../protocol/display/files.ts'
import { quote } from '../../protocol/errors.ts'
import type { Stage } from './check.ts'
import { isEarlier } from './earlier.ts'
import { type Backup, backupOf, damaged, FILES, HEAD_FILE, isFileName, parseHead } from './format.ts'
import { EmptyArchive, readEntries } from './tar.ts'

/** `backup.json` and the manifests are held in memory. They have about 6 bytes for each 16 KiB of data. */
const MAX_HELD_BYTES = 128 << 20
const BINARY_ADVICE = "a terminal (docker exec -t) and PowerShell's > and | change binary data, so use cmd /c there"

export type Archive = {
  /** What messages call it. */
  name: string
  bytes: AsyncIterable<Buffer>
}

/**
 * @param target an empty folder that gets the files of `files`, durably. It may also get some that the backup does not
 *   name. No entry is written anywhere else (E10).
 * @throws {StartError} unless the archive is a whole backup
 */
export async function readArchive({ name, bytes }: Archive, stage: Stage, target?: string): Promise<Backup> {
  const found = new Map<string, Checksummed>()
  const held = new Map<string, Buffer>()
  let heldBytes = 0
  let hasBegun = false
  const placeOf = createPlaces(name)
  try {
    for await (const entry of readEntries(bytes)) {
      hasBegun = true
      const { name: path, size } = entry.header
      const file = placeOf(entry.header)
      if (file === null) {
        for await (const _unused of entry.body);
        continue
      }
      const isHeld = file.endsWith('.json')
      if (isHeld) heldBytes += size
      if (heldBytes > MAX_HELD_BYTES) throw damaged(name, `${path} has ${showBytes(size)}, which is too much`)
      const advance = stage(`${target === undefined ? 'checking' : 'restoring'} ${file}:`, size)
      const [sums, parts] = [new BlockSums(), [] as Uint8Array[]]
      const isWritten = target !== undefined && file !== HEAD_FILE
      for await (const part of isWritten ? writing(entry, target, file) : entry.body) {
        sums.update(part)
        if (isHeld) parts.push(part)
        advance(part.length)
      }
      found.set(file, sums.encode())
      if (isHeld) held.set(file, Buffer.concat(parts))
    }
  } catch (error) {
    throw explain(name, error as Error, hasBegun)
  }
  const text = held.get(HEAD_FILE)?.toString()
  if (found.size === 0)
    throw new StartError(
      `${name} is not a backup: it has no ${HEAD_FILE} — if a backup's tar file is inside, unpack that first`,
    )
  if (text === undefined) throw new StartError(`the backup in ${name} is incomplete: it has no ${HEAD_FILE}`)
  const backup = await backupOf(name, parseHead(name, text), async (file) => held.get(file) ?? null)
  for (const { name: file, stated } of backup.files) {
    const { bytes: length, sums } = found.get(file) ?? new BlockSums().encode()
    if (length === stated.bytes && sums === stated.sums) continue
    if (length > stated.bytes)
      throw new StartError(`${name} has the leftovers of an interrupted run — unpack it with tar, and give its folder`)
    throw damaged(name, `${FILES}/${file} ${found.has(file) ? 'does not match its checksums' : 'is missing'}`)
  }
  return { ...backup, isArchive: true }
}

/**
 * The backup may lie in any one folder of the archive, and other files may lie beside it.
 * @returns a function that gives `backup.json` or the name in `files` for an entry, or null if it does not count
 */
function createPlaces(archive: string): (header: TarHeader) => string | null {
  let top: string | undefined
  return ({ name: path, type }) => {
    const refusal = (what: string): StartError => new StartError(`${archive} is not a backup: ${quote(path)} ${what}`)
    const steps = path.split('/').filter((step) => step !== '.' && step !== '')
    if (path.startsWith('/') || steps.includes('..')) throw refusal('leads out of its folder')
    if (type === 'directory' || steps.some(isEarlier)) return null
    const name = steps.pop() ?? ''
    if (name !== HEAD_FILE && !(isFileName(name) && steps.pop() === FILES)) return null
    if (type !== 'file') throw refusal('is a link or a special file')
    const folder = steps.join('/') || '.'
    top ??= folder
    if (folder === top) return name
    throw new StartError(
      `${archive} has several backups, in ${quote(top)} and ${quote(folder)} — pack only one of them`,
    )
  }
}

/** Passes on the parts of an entry while it writes them. A size that cannot fit fills no disk. */
async function* writing({ header, body }: ParsedTarEntry, folder: string, name: string): AsyncGenerator<Uint8Array> {
  const { name: path, size } = header
  const file = await open(join(folder, name), 'w')
  try {
    const { free, total } = await readSpace(folder)
    // Some file systems state no size at all.
    if (total > 0 && size > free)
      throw new StartError(`${path} takes ${showBytes(size)}, and the data's disk has ${showBytes(free)} free`)
    for await (const part of body) {
      await file.appendFile(part)
      yield part
    }
    await file.sync()
  } finally {
    await file.close()
  }
}

/** The errors of tar and gzip have no class of their own. */
function explain(name: string, error: NodeJS.ErrnoException, hasBegun: boolean): Error {
  if (error instanceof EmptyArchive)
    return new StartError(`${name} is empty — docker and kubectl pass on their input only with -i`)
  if (error.constructor !== Error || error.syscall !== undefined) return error
  if (!hasBegun)
    return new StartError(
      `${name} is not a backup: it does not begin as a tar file does — unpack a format such as zip, xz or zstd first; ${BINARY_ADVICE}`,
    )
  if (/truncated|unexpected end/.test(error.message))
    return new StartError(`the backup in ${name} is incomplete: it ends too early`)
  return damaged(name, `it was changed (${error.message.replace(/\.$/, '')}) — ${BINARY_ADVICE}`)
}
