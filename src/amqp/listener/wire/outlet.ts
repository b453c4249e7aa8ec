/** Writes the frames of one tick to a socket together, and says how much the client has not read. */
import type { Duplex } from 'node:stream'
import { viewOf } from '../../../protocol/bytes.ts'
import { DeliverFrame } from './deliver.ts'
import { bytesOfFrame, type ContentFrame, FRAME, FRAME_END, FRAMING_BYTES, putHead } from './frames.ts'
import { borrowSlab, returnSlab } from './slabs.ts'

/** Smaller payloads are joined, because each write costs more than copying them. */
const JOINED_BYTES = 4096
/** About what a write that has not left takes besides its bytes. */
const WRITE_BYTES = 1024
/** TLS encrypts a whole write at once. So more than this is written in parts, one in each turn (D40). */
const PART_BYTES = 1 << 20

/** Bytes that are written as they are, or a frame that is put together only when it is written. */
type Piece = Buffer | DeliverFrame | ContentFrame

const bytesOf = (piece: Piece): number => ('payload' in piece ? bytesOfFrame(piece) : piece.length)

/** The socket must be done with a chunk when it calls back, because the chunk's memory is used again. */
export class Outlet {
  readonly #socket: Duplex
  readonly #onWritten: () => void
  #pieces: Piece[] = []
  #bytes = 0
  #writes = 0

  /** @param onWritten called whenever some bytes have left */
  constructor(socket: Duplex, onWritten: () => void) {
    this.#socket = socket
    this.#onWritten = () => {
      this.#writes--
      onWritten()
    }
  }

  get unsent(): number {
    return this.#bytes + this.#socket.writableLength + this.#writes * WRITE_BYTES
  }

  add(frame: Buffer | DeliverFrame): void {
    if (this.#pieces.push(frame) === 1) process.nextTick(this.#writePart)
    this.#bytes += frame.length
  }

  /** Adds the frames that follow a method with content. @param frameBytes the agreed size of a frame */
  addContent(channel: number, properties: Buffer, body: Buffer, frameBytes: number): void {
    const bodyBytes = body.length
    const most = frameBytes - FRAMING_BYTES
    const header = { type: FRAME.header, channel, payload: properties, bodyBytes }
    if (this.#pieces.push(header) === 1) process.nextTick(this.#writePart)
    this.#bytes += bytesOfFrame(header) + bodyBytes
    for (let at = 0; at < bodyBytes; at += most) {
      const payload = bodyBytes > most ? body.subarray(at, at + most) : body
      this.#pieces.push({ type: FRAME.body, channel, payload, bodyBytes })
      this.#bytes += FRAMING_BYTES
    }
  }

  /** Writes all at once, as before the socket is closed. */
  flush(): void {
    const pieces = this.#pieces
    const bytes = this.#bytes
    this.#pieces = []
    this.#bytes = 0
    this.#write(pieces, bytes, this.#onWritten)
  }

  /** It leaves at least one piece, so that `add` starts no second series of parts. */
  readonly #writePart = (): void => {
    if (this.#bytes <= PART_BYTES || !this.#socket.writable) return this.flush()
    let bytes = 0
    const count = this.#pieces.findIndex((piece) => {
      if (bytes >= PART_BYTES) return true
      bytes += bytesOf(piece)
      return false
    })
    if (count === -1) return this.flush()
    this.#bytes -= bytes
    this.#write(this.#pieces.splice(0, count), bytes, () => {
      setImmediate(this.#writePart)
      this.#onWritten()
    })
  }

  #write(pieces: readonly Piece[], bytes: number, onWritten: () => void): void {
    const socket = this.#socket
    if (bytes === 0 || !socket.writable) return
    let joinedBytes = bytes
    for (let index = 0; index < pieces.length; index++) {
      const piece = pieces[index]!
      if ('payload' in piece && piece.payload.length >= JOINED_BYTES) joinedBytes -= piece.payload.length
    }
    // Behind an earlier write, a slab might be kept for long.
    let slab = socket.writableLength === 0 ? borrowSlab(joinedBytes) : null
    const giveBack = (): void => {
      if (slab !== null) returnSlab(slab)
      slab = null
    }
    this.#writes++
    socket.cork()
    socket.write(writeAllButLast(socket, pieces, slab ?? Buffer.allocUnsafe(joinedBytes)), () => {
      giveBack()
      onWritten()
    })
    socket.uncork()
    // Usually the kernel has taken all, and the next connection can have the slab before the callback comes.
    if (socket.writableLength === 0) giveBack()
  }
}

/** Joins the pieces, except for long payloads, which the socket gets without a copy. @returns the last chunk */
function writeAllButLast(socket: Duplex, pieces: readonly Piece[], joined: Buffer): Buffer {
  const view = viewOf(joined)
  let start = 0
  let at = 0
  for (let index = 0; index < pieces.length; index++) {
    const piece = pieces[index]!
    if (piece instanceof Uint8Array) {
      joined.set(piece, at)
      at += piece.length
      continue
    }
    if (piece instanceof DeliverFrame) {
      at = piece.put(joined, view, at)
      continue
    }
    const { payload } = piece
    at = putHead(view, at, piece)
    if (payload.length < JOINED_BYTES) {
      joined.set(payload, at)
      at += payload.length
    } else {
      socket.write(joined.subarray(start, at))
      socket.write(payload)
      start = at
    }
    joined[at++] = FRAME_END
  }
  return joined.subarray(start, at)
}
