/**
 * The interface through which a server downloads byte ranges of files from the other servers. It is used to repair a
 * damaged file and to fetch a snapshot, the files that a compaction has made. The source chooses which server to ask,
 * and the caller verifies the bytes against checksums. The helpers here make a request abortable, and write a chunk.
 */
import type { FileHandle } from 'node:fs/promises'

/** The maximum number of bytes that a server sends for one request to its service `file`. */
export const CHUNK_BYTES = 512 * 1024
/** After this many wrong answers in a row, nobody seems to have the bytes. The next attempt asks the next servers. */
export const MAX_WRONG_ANSWERS = 5

/** Supplies bytes of other servers' public files. */
export type RepairSource = {
  /**
   * Gets bytes [from, to) of a public file.
   * @param log the name of a log, for its file `<log>.jsonl`, or the name of a file in `archive/`
   * @returns fewer bytes if the other server has no more; null if no server can supply any now
   */
  give(log: string, from: number, to: number): Promise<Uint8Array | null>
  /** The name of the server that answered last. */
  readonly name: string
  /** Reports that the bytes received for a file were wrong, so another server must be asked for it. */
  next(log: string): void
  /** For each other server that answers now, the number of its last compaction; 0 if it has no snapshot. */
  lastCompactions?(): Promise<number[]>
}

/** A source, with the signal and the progress callbacks of one download. */
export type BlockSupply = {
  source: RepairSource
  signal?: AbortSignal | undefined
  /** Called when bytes of another server have arrived. */
  onBytes?(count: number): void
  /** Called when no server has sent a block, and its checksum has shown a flipped bit. @param note says where */
  onCorrected?(note: string): void
  /** Called when `assemble` has completed a chunk, wherever its bytes came from. */
  onChunk?(bytes: number): void
  /** Called when bytes do not match their checksums, before the source turns to the next server. */
  onWrongBytes?(): void
}

/** Requests bytes [from, to) of a file. @returns null if no server sends any of them now, or the signal is aborted */
export async function requestBytes(
  { source, signal }: BlockSupply,
  name: string,
  from: number,
  to: number,
): Promise<Uint8Array | null> {
  if (signal?.aborted) return null
  const request = source.give(name, from, to)
  const received = await (signal === undefined ? request : unlessAborted(request, signal))
  return received?.length ? received : null
}

/** Resolves to null as soon as the signal is aborted, so that a stop need not wait until every server was asked. */
export function unlessAborted<T>(work: Promise<T>, signal: AbortSignal): Promise<T | null> {
  return new Promise((resolve, reject) => {
    const giveUp = (): void => resolve(null)
    signal.addEventListener('abort', giveUp)
    work.then(resolve, reject).finally(() => signal.removeEventListener('abort', giveUp))
  })
}

export async function writeChunk(file: FileHandle, bytes: Uint8Array, offset: number): Promise<void> {
  for (let writtenBytes = 0; writtenBytes < bytes.length;)
    writtenBytes += (await file.write(bytes, writtenBytes, bytes.length - writtenBytes, offset + writtenBytes))
      .bytesWritten
}
