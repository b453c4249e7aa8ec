/** Reads the public files for the core, which rebuilds the services' state from them. */
import { foldFiles, UnreadableLine } from '../../core/restart/fold.ts'
import type { Application } from '../../protocol/service.ts'
import { DamageError } from '../disk/damage.ts'
import type { Readable } from '../files/lines.ts'

const CHUNK_BYTES = 1 << 20

/**
 * @param files the public files of the logs that change the state
 * @param chunkBytes how much of each file is read at once; no line is longer
 * @throws {DamageError} if a line cannot be read
 */
export async function readState(
  app: Application,
  files: readonly Readable[],
  chunkBytes = CHUNK_BYTES,
): Promise<unknown> {
  const byLog = new Map(files.map((file) => [file.log, file]))
  const folding = foldFiles(app, [...byLog.keys()])
  try {
    let step = folding.next()
    while (!step.done) {
      const { log, from } = step.value
      const file = byLog.get(log)!
      step = folding.next(from < file.length ? await file.read(from, from + chunkBytes) : Buffer.alloc(0))
    }
    return step.value
  } catch (error) {
    throw error instanceof UnreadableLine ? new DamageError(error.message) : error
  }
}
