/** Reads the public files for the core, which rebuilds the services' state from them. */
import { type FoldFrom, foldedLogs, foldFiles, UnreadableLine } from '../../core/restart/fold.ts'
import { DamageError } from '../../platform/disk/damage.ts'
import type { Application } from '../../protocol/service.ts'
import { offsetAfter, type Readable } from '../files/lines.ts'

const CHUNK_BYTES = 1 << 20

/**
 * @param files public files; those whose events cannot change the state are not read
 * @param chunkBytes how much of each file is read at once; no line is longer
 * @throws {DamageError} if a line cannot be read
 */
export async function readState(
  app: Application,
  files: readonly Readable[],
  from?: FoldFrom,
  chunkBytes = CHUNK_BYTES,
): Promise<unknown> {
  const byLog = new Map(files.map((file) => [file.log, file]))
  const folding = foldFiles(
    app,
    foldedLogs(app).filter((log) => byLog.has(log)),
    from,
  )
  try {
    let step = folding.next()
    while (!step.done) {
      const wanted = step.value
      const file = byLog.get(wanted.log)!
      if ('after' in wanted) step = folding.next(await offsetAfter(file, wanted.after))
      else if (wanted.from >= file.length) step = folding.next(Buffer.alloc(0))
      else step = folding.next(await file.read(wanted.from, wanted.from + chunkBytes))
    }
    return step.value
  } catch (error) {
    throw error instanceof UnreadableLine ? new DamageError(error.message) : error
  }
}
