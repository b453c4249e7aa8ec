/** The services `checksums`, `line` and `lines`, with which the console looks into a server's public files. */
import { DamageError } from '../../platform/disk/damage.ts'
import { type Data, isMap } from '../../protocol/envelope.ts'
import { refuse } from '../../protocol/errors.ts'
import { isCount } from '../../protocol/replica.ts'
import { keptLines } from '../../store/files/kept-lines.ts'
import type { Readable } from '../../store/files/lines.ts'
import { readAgainIfMoved } from '../../store/files/moved.ts'
import { LINES_WAIT, type VisibleFiles } from '../visible-files.ts'
import { type FileService, LOADING } from './tools.ts'

/** The maximum number of reads at the same time. `file` has its own limit, so the console cannot hold up a repair. */
const MAX_READS = 8

/**
 * @param readable finds the readable part of a live file; null if there is none
 * @param keptNow null while the server cannot know what is erased
 */
export function createInspection(readable: (log: string) => Readable | null, keptNow: () => VisibleFiles | null) {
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
    const visibleFiles = keptNow()
    if (visibleFiles === null) return LOADING
    const file = visibleFiles.readable(log)
    if (file === null) return refuse('not_found', 'this server has no such public file')
    const isBehind = visibleFiles.isBehind(log)
    const { bytes } = await keptLines(file, n - 1, n)
    if (bytes.length > 0) return { line: bytes.toString() }
    return isBehind ? LINES_WAIT : refuse('not_found', `the file has no position ${n}`)
  }

  /** The first lines above position `after` and up to `to`. */
  const lines: FileService = async ({ log, after, to }) => {
    if (typeof log !== 'string' || !isCount(after) || !isCount(to))
      return refuse('bad_request', 'lines needs log: text, after and to: whole numbers')
    const visibleFiles = keptNow()
    if (visibleFiles === null) return LOADING
    const erased = visibleFiles.erasedAt()
    return { ...(await keptLines(visibleFiles.readable(log), after, to)), erased }
  }

  let reading = 0
  const limited =
    (service: FileService): FileService =>
    async (data) => {
      if (reading >= MAX_READS) return refuse('unavailable', 'too many reads are in progress; try again', 'overloaded')
      reading++
      return readAgainIfMoved(() => service(data))
        .catch(() => refuse('unavailable', 'this server cannot read that part of the file'))
        .finally(() => reading--)
    }
  return { checksums: limited(checksums), line: limited(line), lines: limited(lines) }
}
