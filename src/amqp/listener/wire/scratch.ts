/** The memory in which messages are converted. All writers share it, so each must finish before the next begins. */
import { viewOf } from '../../../protocol/bytes.ts'

export type Scratch = { readonly bytes: Buffer; readonly view: DataView }

function newScratch(size: number): Scratch {
  const bytes = Buffer.allocUnsafeSlow(size)
  return { bytes, view: viewOf(bytes) }
}

const SHARED = newScratch(64 * 1024)

/** A rare larger one is not kept. */
export const scratchFor = (size: number): Scratch => (size <= SHARED.bytes.length ? SHARED : newScratch(size))

/** The first bytes of a scratch, as a buffer that belongs to the caller. */
export function copyOut(bytes: Buffer, length: number): Buffer {
  const own = Buffer.allocUnsafe(length)
  bytes.copy(own, 0, 0, length)
  return own
}
