/** The services `checksums` and `line`, with which the console looks into a server's public files without copying them. */
import { DamageError } from '../../platform/files/damage.ts'
import { offsetAfter, type Readable } from '../../platform/files/lines.ts'
import { type Data, isMap } from '../../protocol/envelope.ts'
import { type Refusal, refuse } from '../../protocol/errors.ts'
import { isCount } from '../../protocol/replica.ts'

type Files = { readable(log: string): Readable | null }

const UNREADABLE = refuse('unavailable', 'this server cannot read that part of the file')

/**
 * For each file in `bytes` that exists here: its length, and the checksum of that many bytes at its beginning. The
 * checksum is null if the file is damaged there.
 */
export async function checksums(files: Files, { bytes }: Data): Promise<Data | Refusal> {
  if (!isMap(bytes) || !Object.values(bytes).every(isCount))
    return refuse('bad_request', 'checksums needs bytes: a map from names of public files to whole numbers')
  const found: Data = {}
  for (const [log, end] of Object.entries(bytes)) {
    const file = files.readable(log)
    if (file?.checksum === undefined) continue
    try {
      found[log] = { length: file.length, checksum: await file.checksum(Number(end)) }
    } catch (error) {
      if (!(error instanceof DamageError)) return UNREADABLE
      found[log] = { length: file.length, checksum: null }
    }
  }
  return { files: found }
}

/** The line with position `n` in a public file. */
export async function line(files: Files, { log, n }: Data): Promise<Data | Refusal> {
  if (typeof log !== 'string' || !isCount(n)) return refuse('bad_request', 'line needs log: text, n: a whole number')
  const file = files.readable(log)
  if (file === null) return refuse('not_found', 'this server has no such public file')
  try {
    const bytes = await file.read(await offsetAfter(file, n - 1), await offsetAfter(file, n))
    return bytes.length > 0 ? { line: bytes.toString() } : refuse('not_found', `the file has no position ${n}`)
  } catch {
    return UNREADABLE
  }
}
