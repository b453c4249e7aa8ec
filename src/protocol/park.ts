/**
 * Long polls wait in the broker, with these three messages. test/vectors/internal-protocol.md specifies the first two.
 *
 * - A server that has nothing to give yet *parks* a request, in place of a reply.
 * - A server that has made something ready *wakes* the requests that wait for it.
 * - A client that no longer wants to wait *withdraws* its request.
 */

import { isMap } from './envelope.ts'
import { LIMITS } from './limits.ts'
import { encode, tryDecode } from './msgpack/codec.ts'

export type Park = {
  /** What the request waits for. Wakes name it. */
  key: string
  /** How long the request may wait, from its first arrival at the broker. */
  waitMs: number
  /** In how many ms the answer may change without an event; null if it does not. */
  againMs: number | null
  /** The server can answer better if it gets the request directly after an `enqueue` for this channel. */
  follows?: string | undefined
}

/** For each key, how many of its requests to send again. */
export type Wakes = Record<string, number>

/** MessagePack does not use this byte, so no reply begins with it. */
const PARK = 0xc1
/** The room in a frame for all but the reply. */
const PARK_BYTES = 1024

/**
 * The body that parks a request. It travels in the frames of a reply.
 * @param reply what the client gets if the request cannot wait after all
 * @returns the reply itself if the request has no time to wait, or if both do not fit into a frame
 */
export function writePark({ key, waitMs, againMs, follows }: Park, reply: Uint8Array): Uint8Array {
  if (waitMs <= 0 || reply.length > LIMITS.frameBytes - PARK_BYTES) return reply
  return Buffer.concat([Buffer.of(PARK), encode({ park: key, wait_ms: waitMs, again_ms: againMs, follows, reply })])
}

export const isPark = (body: Uint8Array): boolean => body[0] === PARK

/** @returns null if the body is malformed */
export function readPark(body: Uint8Array): { park: Park; reply: Buffer } | null {
  const { park: key, wait_ms: waitMs, again_ms: againMs, follows, reply } = mapIn(body.subarray(1))
  if (typeof key !== 'string' || !isNumber(waitMs) || !(againMs === null || isNumber(againMs))) return null
  if (!(reply instanceof Uint8Array)) return null
  const park = { key, waitMs, againMs, ...(typeof follows === 'string' && { follows }) }
  return { park, reply: Buffer.from(reply.buffer, reply.byteOffset, reply.length) }
}

export const WAKE = Buffer.from('wake')
const KEYS_IN_WAKE = 1000

/** The messages that wake requests, each as its frames: usually one, and none for no keys. */
export function writeWakes(wakes: Wakes): Buffer[][] {
  const keys = Object.keys(wakes)
  const messages: Buffer[][] = []
  for (let at = 0; at < keys.length; at += KEYS_IN_WAKE) {
    const part =
      keys.length <= KEYS_IN_WAKE
        ? wakes
        : Object.fromEntries(keys.slice(at, at + KEYS_IN_WAKE).map((key) => [key, wakes[key]]))
    messages.push([WAKE, Buffer.from(encode(part))])
  }
  return messages
}

/** A reply has at least four frames. */
export const isWake = (frames: readonly Buffer[]): boolean => frames.length === 2 && frames[0]!.equals(WAKE)

/** Reads the second frame of a wake, and leaves out what is malformed. */
export function readWakes(body: Uint8Array): Map<string, number> {
  const wakes = new Map<string, number>()
  const counts = mapIn(body)
  for (const key in counts) {
    const count = counts[key]
    if (typeof count === 'number' && count >= 1) wakes.set(key, Math.floor(count))
  }
  return wakes
}

/** The body that withdraws the requests that a client has sent after the same frames. It is not MessagePack. */
export const WITHDRAW = Buffer.from('withdraw')

export const isWithdrawal = (body: Buffer): boolean => body.length === WITHDRAW.length && body.equals(WITHDRAW)

const isNumber = (value: unknown): value is number => Number.isFinite(value)

function mapIn(bytes: Uint8Array): Record<string, unknown> {
  const value = tryDecode(bytes)
  return isMap(value) ? value : {}
}
