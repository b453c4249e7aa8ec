/**
 * Sends and fetches one large value, which is a payload or result that is too big for a single request. `sendPieces`
 * opens an *upload* and sends the value in pieces of up to 192 KiB. `fetchPieces` reads the pieces that a reference
 * lists, and joins them. Both keep two requests in flight.
 */
import type { Data } from '../../protocol/envelope.ts'
import type { Large } from '../../protocol/large.ts'
import { CallError } from '../error.ts'
import { LargeValue } from './value.ts'

/** Sends a request outside any batch and without copying its data, and retries it like any call. */
export type Ask = (service: string, data: Data) => Promise<Data>

/**
 * With more bytes in flight, four transfers would time out on a link of 1 Mbit/s. The simulator lowers `pieceBytes`.
 */
export const TRANSFER = { pieceBytes: 192 * 1024, inFlight: 2 }
/**
 * A piece of text ends between words if it can within this many bytes, so that `grep` finds every word in the files.
 */
const LOOK_BACK_BYTES = 256
const SEPARATORS = Buffer.from(' \n\t,')
const startsUtf8Character = (byte: number): boolean => (byte & 0xc0) !== 0x80

/** Splits a value into pieces. Text and JSON are split between words, or else between characters. */
function splitIntoPieces({ as, bytes }: LargeValue): Buffer[] {
  const pieces: Buffer[] = []
  for (let start = 0; start < bytes.length;) {
    let end = start + TRANSFER.pieceBytes
    if (as !== 'bytes' && end < bytes.length) {
      const from = Math.max(start + 1, end - LOOK_BACK_BYTES)
      const tail = bytes.subarray(from, end + 1)
      const separatorAt = tail.findLastIndex((byte) => SEPARATORS.includes(byte))
      end = from + Math.max(0, separatorAt >= 0 ? separatorAt : tail.findLastIndex(startsUtf8Character))
    }
    pieces.push(bytes.subarray(start, end))
    start = end
  }
  return pieces
}

/** Runs `work` for each index, a few at a time. After a failure, no further work begins. */
async function forEachIndex(count: number, work: (index: number) => Promise<unknown>): Promise<void> {
  let next = 0
  const run = async (): Promise<void> => {
    while (next < count) await work(next++)
  }
  try {
    await Promise.all(Array.from({ length: TRANSFER.inFlight }, run))
  } finally {
    next = count
  }
}

/**
 * @param upload the id of the upload
 * @param owner the fields of `upload:begin` that say whom the value belongs to
 */
export async function sendPieces(ask: Ask, upload: string, value: LargeValue, owner: Data): Promise<void> {
  await ask('upload:begin', { upload, as: value.as, bytes: value.bytes.length, ...owner })
  const pieces = splitIntoPieces(value)
  await forEachIndex(pieces.length, (index) => ask('upload:piece', { upload, index, data: pieces[index] }))
}

/** The message or job that a value belongs to, which `upload:read` must be told. */
export type Source = { n: number; channel: string } | { n: number; queue: string; result?: true }

export const isGone = (error: unknown): boolean => error instanceof CallError && error.code === 'not_found'

/** @throws {CallError} with `not_found` if the value has been erased or has expired */
export async function fetchPieces(ask: Ask, source: Source, { upload, as, bytes, pieces }: Large): Promise<LargeValue> {
  const parts: Uint8Array[] = []
  await forEachIndex(pieces.length, async (index) => {
    parts[index] = (await ask('upload:read', { ...source, upload, piece: pieces[index] })).data as Uint8Array
  })
  const joined = Buffer.concat(parts)
  if (joined.length !== bytes)
    throw new CallError('internal', `the pieces have ${joined.length} of ${bytes} bytes`, false)
  return new LargeValue(as, joined)
}
