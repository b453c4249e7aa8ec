/**
 * Rebuilds the services' state, such as users and queues, from the log files on disk. To "fold" is to apply the stored
 * events in order. The core does that in a generator without any I/O, which yields requests for an offset or for bytes.
 * This module answers those requests from the files.
 */
import { type FoldFrom, foldedLogs, foldFiles, UnreadableLine } from '../../core/restart/fold.ts'
import { DamageError } from '../../platform/disk/damage.ts'
import type { Application } from '../../protocol/service.ts'
import { offsetAfter, type Readable } from '../files/lines.ts'

const CHUNK_BYTES = 1 << 20

/**
 * @param files the log files; those whose events cannot change the state are not read
 * @param from a state and its position, to fold only the later events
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
      const request = step.value
      const file = byLog.get(request.log)!
      if ('after' in request) step = folding.next(await offsetAfter(file, request.after))
      else if (request.from >= file.length) step = folding.next(Buffer.alloc(0))
      else step = folding.next(await file.read(request.from, request.from + chunkBytes))
    }
    return step.value
  } catch (error) {
    throw error instanceof UnreadableLine ? new DamageError(error.message) : error
  }
}
