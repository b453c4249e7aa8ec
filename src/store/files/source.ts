/** What repairs and fetches share: where their bytes come from, and how they are written. */
import type { FileHandle } from 'node:fs/promises'

/** The most that the service `file` gives at once. */
export const CHUNK_BYTES = 512 * 1024
/** After so many wrong answers in a row, nobody seems to have the bytes. The next attempt asks the next servers. */
export const WRONG_ANSWERS = 5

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

export type BlockSupply = {
  source: RepairSource
  signal?: AbortSignal | undefined
  /** Called when bytes of another server have arrived. */
  onBytes?(count: number): void
  /** Called when `assemble` has completed a chunk, wherever its bytes came from. */
  onChunk?(bytes: number): void
  /** Called when bytes do not match their checksums, before the source turns to the next server. */
  onWrongBytes?(): void
}

/** @returns null if no server gives any of the bytes now, or the signal is aborted */
export async function ask(
  { source, signal }: BlockSupply,
  name: string,
  from: number,
  to: number,
): Promise<Uint8Array | null> {
  if (signal?.aborted) return null
  const asking = source.give(name, from, to)
  const given = await (signal === undefined ? asking : unlessAborted(asking, signal))
  return given?.length ? given : null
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
