/**
 * Cuts messages into pieces for the proxy, and joins them again. ZeroMQ's queues count messages, so pieces of the size
 * of other publications keep the memory of those queues within its bounds.
 */
import type { Instance } from '../../../protocol/replica.ts'

export const PIECE_BYTES = 64 << 10
const HEAD_BYTES = 2

/** Each piece has a head, with its index and that of the last piece, and some bytes of the message. */
export function cutUp(body: Uint8Array): [head: Uint8Array, bytes: Uint8Array][] {
  const count = Math.ceil(body.length / PIECE_BYTES)
  return Array.from({ length: count }, (_, index) => [
    Uint8Array.of(index, count - 1),
    body.subarray(index * PIECE_BYTES, (index + 1) * PIECE_BYTES),
  ])
}

export type Joiner = {
  /**
   * Takes a piece. Those of one message have consecutive numbers; if one is lost, so is the message.
   * @returns the message, if this piece completes it
   */
  take(from: Instance, number: number, piece: Buffer): Buffer | null
  /** Discards the incomplete messages of all other senders. */
  keepOnly(isKept: (from: Instance) => boolean): void
}

export function createJoiner(): Joiner {
  const begun = new Map<Instance, { first: number; parts: Buffer[] }>()
  return {
    take(from, number, piece) {
      const [index, last] = piece
      const message = index === 0 ? { first: number, parts: [] } : begun.get(from)
      begun.delete(from)
      if (message === undefined || message.parts.length !== index || message.first + index !== number) return null
      message.parts.push(piece.subarray(HEAD_BYTES))
      if (index === last) return index === 0 ? message.parts[0]! : Buffer.concat(message.parts)
      begun.set(from, message)
      return null
    },
    keepOnly(isKept) {
      for (const from of begun.keys()) if (!isKept(from)) begun.delete(from)
    },
  }
}
