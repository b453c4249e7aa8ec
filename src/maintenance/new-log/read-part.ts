/** Reads a part of a public file that must be there. */
import { open } from 'node:fs/promises'
import { StartError } from '../../platform/base/start-error.ts'
import { readRange } from '../../store/files/lines.ts'

/** How much of a file is compared or copied at once. */
export const PART_BYTES = 4 << 20

/** Reads bytes [start, end). @throws {StartError} if the file is shorter */
export async function readPart(path: string, start: number, end: number): Promise<Buffer> {
  if (start >= end) return Buffer.alloc(0)
  const file = await open(path)
  const bytes = await readRange(file.fd, start, end).finally(() => file.close())
  if (bytes.length < end - start)
    throw new StartError(`${path} was truncated before byte ${end}. Put the file back, and run the command again`)
  return bytes
}
