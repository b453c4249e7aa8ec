/** The entries of a tar archive, which may be compressed with gzip. */
import { pipeline } from 'node:stream'
import { createGunzip } from 'node:zlib'
import { createTarDecoder, type ParsedTarEntry } from 'modern-tar'

/** The first byte of gzip. A tar archive begins with a path, which has no such control character. */
const GZIP = 0x1f

export class EmptyArchive extends Error {}

/**
 * Reads to the end of the stream, and holds about 1 MiB of it. Each body must be read to its end: if one is
 * cancelled, modern-tar 0.8.7 may skip the next body, whose reader then waits for ever.
 * It fails if the stream ends early, if a header does not match its checksum, or if other data follows the end.
 */
export const readEntries = (bytes: AsyncIterable<Uint8Array>): AsyncIterable<ParsedTarEntry> =>
  ReadableStream.from(uncompressed(bytes)).pipeThrough(createTarDecoder({ strict: true }))

async function* uncompressed(bytes: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array> {
  const chunks = bytes[Symbol.asyncIterator]()
  const first = await chunks.next()
  if (first.done) throw new EmptyArchive()
  async function* all(): AsyncGenerator<Uint8Array> {
    yield first.value
    yield* { [Symbol.asyncIterator]: () => chunks }
  }
  try {
    yield* first.value[0] === GZIP ? pipeline(all(), createGunzip(), () => {}) : all()
  } finally {
    await chunks.return?.()
  }
}
