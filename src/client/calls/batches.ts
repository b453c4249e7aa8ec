/** Groups calls into batches and encodes them: by service, and small enough that every server gets some of the work. */

import type { Data } from '../../protocol/envelope.ts'
import { LIMITS } from '../../protocol/limits.ts'
import { Encoded, encodeExactly } from '../../protocol/msgpack/codec.ts'
import { CallError } from '../error.ts'
import type { Call } from './call.ts'

/** Batches are not divided into pieces smaller than this. */
export const PIECE_MIN = 100
/** A piece has at most a third of the calls in flight, so that each of three servers gets one. */
const PIECE_SHARE = 3
/** A piece ends when its texts have this many characters. It then nearly always fits into a frame. */
const PIECE_LENGTH = 256 * 1024

type Send = (calls: Call[], body: Uint8Array) => void
type Stamp = (calls: Call[]) => void
type Refuse = (call: Call, error: CallError) => void

/** How many calls travel together at most, when so many are in flight. */
export const pieceSize = (inFlight: number): number => Math.max(Math.ceil(inFlight / PIECE_SHARE), PIECE_MIN)

/**
 * Encodes calls.
 * @param inFlight the number of calls that wait for a reply, these included
 * @param stamp sets time and clock in the calls of one body; by Lamport's rule, each message has one clock
 * @param send called with each body and its calls; a single call is a plain envelope, several are an array
 * @param refuse called with each call that cannot be encoded
 */
export function encodeBatches(calls: Call[], inFlight: number, stamp: Stamp, send: Send, refuse: Refuse): void {
  const size = Math.min(pieceSize(inFlight), LIMITS.batchEnvelopes)
  for (const group of groupByService(calls)) {
    if (group[0]!.alone) for (const call of group) encodePiece([call], stamp, send, refuse)
    else for (const piece of divide(group, size)) encodePiece(piece, stamp, send, refuse)
  }
}

/** Divides calls by their number and by their length, so that no piece is encoded only to find it too large. */
function divide(calls: Call[], most: number): Call[][] {
  const pieces: Call[][] = []
  let first = 0
  let length = 0
  for (let end = 1; end < calls.length; end++) {
    const { data } = calls[end - 1]!.envelope
    length += lengthOf(data) + (data.payload?.constructor === Object ? lengthOf(data.payload as Data) : 0)
    if (end - first < most && length < PIECE_LENGTH) continue
    pieces.push(calls.slice(first, end))
    first = end
    length = 0
  }
  pieces.push(first === 0 ? calls : calls.slice(first))
  return pieces
}

/** The length of the texts and bytes in a map's own fields. */
function lengthOf(data: Data): number {
  let length = 0
  for (const key in data) {
    const value = data[key]
    if (typeof value === 'string' || value instanceof Uint8Array) length += value.length
    else if (value instanceof Encoded) length += value.length
  }
  return length
}

function groupByService(calls: Call[]): Iterable<Call[]> {
  const first = calls[0]
  if (calls.every((call) => call.envelope.service === first?.envelope.service && call.alone === first.alone))
    return [calls]
  const groups = new Map<string, Call[]>()
  for (const call of calls) {
    const key = `${call.alone} ${call.envelope.service}`
    const group = groups.get(key)
    if (group === undefined) groups.set(key, [call])
    else group.push(call)
  }
  return groups.values()
}

function encodePiece(calls: Call[], stamp: Stamp, send: Send, refuse: Refuse): void {
  stamp(calls)
  let body: Uint8Array | null = null
  let wrong = `the request has more than ${LIMITS.frameBytes} bytes`
  try {
    body = encodeExactly(calls.length === 1 ? calls[0]!.envelope : calls.map((call) => call.envelope))
  } catch (error) {
    wrong = error instanceof Error ? error.message : String(error)
  }
  if (body !== null && body.length <= LIMITS.frameBytes) send(calls, body)
  else if (calls.length === 1)
    refuse(calls[0]!, new CallError(body === null ? 'bad_request' : 'too_large', wrong, false))
  else {
    // Halves the batch until every piece fits, or consists of a single call that cannot be sent.
    const half = calls.length >> 1
    encodePiece(calls.slice(0, half), stamp, send, refuse)
    encodePiece(calls.slice(half), stamp, send, refuse)
  }
}
