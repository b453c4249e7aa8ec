/** Keeps a slow sender or reader from holding the room for large values without end. */
import type { Socket } from 'node:net'
import { HTTP_LIMITS } from './limits.ts'

const SLICE_BYTES = 64 << 10

/** Closes a connection that transfers too little. @returns a function that ends the watch */
export function watchPace(socket: Pick<Socket, 'bytesRead' | 'bytesWritten' | 'destroy'>): () => void {
  const { paceMs, paceBytes } = HTTP_LIMITS.large
  let before = socket.bytesRead + socket.bytesWritten
  const timer = setInterval(() => {
    const now = socket.bytesRead + socket.bytesWritten
    if (now - before < paceBytes) socket.destroy()
    before = now
  }, paceMs).unref()
  return () => clearInterval(timer)
}

/** A socket counts bytes as written when it gets them, so only short writes show a reader's pace. */
export function* slicesOf(bytes: Buffer): Generator<Buffer> {
  for (let at = 0; at < bytes.length; at += SLICE_BYTES) yield bytes.subarray(at, at + SLICE_BYTES)
}
