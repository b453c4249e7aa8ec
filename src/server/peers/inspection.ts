/** The services `checksums` and `line`, with which the console looks into a server's public files without copying them. */
import { DamageError } from '../../platform/disk/damage.ts'
import { offsetAfter, type Readable } from '../../platform/files/lines.ts'
import { type Data, isMap } from '../../protocol/envelope.ts'
import { refuse } from '../../protocol/errors.ts'
import { isCount } from '../../protocol/replica.ts'
import type { FileService } from './tools.ts'

/** The maximum number of reads at the same time. `file` has its own limit, so the console cannot hold up a repair. */
const MAX_READS = 8

/** @param readable finds the readable part of a public file; null if there is none */
export function createInspection(readable: (log: string) => Readable | null) {
  /**
   * For each file in `bytes` that exists here: its length, and the checksum of that many bytes at its beginning. The
   * checksum is null if the file is damaged.
   */
  const checksums: FileService = async ({ bytes }) => {
    if (!isMap(bytes) || !Object.values(bytes).every(isCount))
      return refuse('bad_request', 'checksums needs bytes: a map from names of public files to whole numbers')
    const files: Data = {}
    for (const [log, end] of Object.entries(bytes)) {
      const file = readable(log)
      if (file?.checksum === undefined) continue
      const checksum = await file.checksum(Number(end)).catch((error: Error) => {
        if (!(error instanceof DamageError)) throw error
        return null
      })
      files[log] = { length: file.length, checksum }
    }
    return { files }
  }

  /** The line with position `n` in a public file. */
  const line: FileService = async ({ log, n }) => {
    if (typeof log !== 'string' || !isCount(n)) return refuse('bad_request', 'line needs log: text, n: a whole number')
    const file = readable(log)
    if (file === null) return refuse('not_found', 'this server has no such public file')
    const bytes = await file.read(await offsetAfter(file, n - 1), await offsetAfter(file, n))
    return bytes.length > 0 ? { line: bytes.toString() } : refuse('not_found', `the file has no position ${n}`)
  }

  let reading = 0
  const limited =
    (service: FileService): FileService =>
    async (data) => {
      if (reading >= MAX_READS) return refuse('unavailable', 'too many reads are in progress; try again')
      reading++
      return service(data)
        .catch(() => refuse('unavailable', 'this server cannot read that part of the file'))
        .finally(() => reading--)
    }
  return { checksums: limited(checksums), line: limited(line) }
}
