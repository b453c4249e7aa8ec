/** What repairs and fetches share: where their bytes come from, and how they are written. */
import type { FileHandle } from 'node:fs/promises'

/** Supplies bytes of other servers' public files. */
export type RepairSource = {
  /**
   * Gets bytes [from, to) of a public file.
   * @param log the name of a log, for its live file, or that of a file in `archive/`
   * @returns fewer bytes if the other server has no more; null if no server can supply any now
   */
  give(log: string, from: number, to: number): Promise<Uint8Array | null>
  /** The name of the server that answered last. */
  readonly name: string
  /** Reports that the bytes received for a file were wrong, so another server must be asked for it. */
  next(log: string): void
  /** For each other server that answers now, the number of its last compaction; 0 if it has no snapshot. */
  cuts?(): Promise<number[]>
}

/** A stop cannot wait until every other server has had its turn. */
export function unlessAborted<T>(work: Promise<T>, signal: AbortSignal): Promise<T | null> {
  return new Promise((resolve, reject) => {
    const giveUp = (): void => resolve(null)
    signal.addEventListener('abort', giveUp)
    work.then(resolve, reject).finally(() => signal.removeEventListener('abort', giveUp))
  })
}

export async function writeChunk(file: FileHandle, bytes: Uint8Array, at: number): Promise<void> {
  for (let done = 0; done < bytes.length; )
    done += (await file.write(bytes, done, bytes.length - done, at + done)).bytesWritten
}
