/**
 * Packs a client's calls into *batches*, each of which travels to the broker as one message. A batch has calls to only
 * one service, because a broker may route each service to another back end. A large number of calls is divided into
 * several batches, so that every server gets some of the work, and each batch fits into a network frame.
 */

import type { Data } from '../../protocol/envelope.ts'
import { LIMITS } from '../../protocol/limits.ts'
import { Encoded, encodeExactly } from '../../protocol/msgpack/codec.ts'
import { PackedPayload } from '../../protocol/msgpack/packed-payload.ts'
import { CallError } from '../error.ts'
import type { Call } from './call.ts'

/** Calls are not divided into batches smaller than this, unless their size in bytes requires it. */
export const MIN_BATCH_CALLS = 100
/** A batch has at most a third of the calls in flight, so that each of three servers gets one. */
const BATCHES_IN_FLIGHT = 3
/** A batch ends when its texts and bytes reach this length. It then nearly always fits into a frame. */
const MAX_BATCH_LENGTH = 256 * 1024

type Send = (calls: Call[], body: Uint8Array) => void
type Stamp = (calls: Call[]) => void
type Refuse = (call: Call, error: CallError) => void

/** The most calls in one batch, given the number of calls in flight. */
export const maxBatchCalls = (inFlight: number): number =>
  Math.max(Math.ceil(inFlight / BATCHES_IN_FLIGHT), MIN_BATCH_CALLS)

/**
 * Divides calls into batches, and encodes each batch.
 * @param inFlight the number of calls that wait for a reply, these included
 * @param stamp sets the time and the Lamport clock in the calls of one batch, which share both
 * @param send called with each batch and its body; a single call is a plain envelope, and several are an array
 * @param refuse called with each call that cannot be encoded, or is too large
 */
export function encodeBatches(calls: Call[], inFlight: number, stamp: Stamp, send: Send, refuse: Refuse): void {
  const size = Math.min(maxBatchCalls(inFlight), LIMITS.batchEnvelopes)
  for (const group of groupByService(calls)) {
    if (group[0]!.alone) for (const call of group) encodeBatch([call], stamp, send, refuse)
    else for (const batch of divide(group, size)) encodeBatch(batch, stamp, send, refuse)
  }
}

/** Divides calls by their number and estimated length, so that a batch is rarely encoded only to be found too large. */
function divide(calls: Call[], maxCalls: number): Call[][] {
  const batches: Call[][] = []
  let first = 0
  let length = 0
  for (let end = 1; end < calls.length; end++) {
    const { data } = calls[end - 1]!.envelope
    length += lengthOf(data) + (data.payload?.constructor === Object ? lengthOf(data.payload as Data) : 0)
    if (end - first < maxCalls && length < MAX_BATCH_LENGTH) continue
    batches.push(calls.slice(first, end))
    first = end
    length = 0
  }
  batches.push(first === 0 ? calls : calls.slice(first))
  return batches
}

/** The length of the texts and bytes in a map's own fields. */
function lengthOf(data: Data): number {
  let length = 0
  for (const key in data) {
    const value = data[key]
    if (typeof value === 'string' || value instanceof Uint8Array) length += value.length
    else if (value instanceof Encoded) length += value.length
    else if (value instanceof PackedPayload) length += value.packed.length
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

function encodeBatch(calls: Call[], stamp: Stamp, send: Send, refuse: Refuse): void {
  stamp(calls)
  let body: Uint8Array | null = null
  let problem = `the request has more than ${LIMITS.frameBytes} bytes`
  try {
    body = encodeExactly(calls.length === 1 ? calls[0]!.envelope : calls.map((call) => call.envelope))
  } catch (error) {
    problem = error instanceof Error ? error.message : String(error)
  }
  if (body !== null && body.length <= LIMITS.frameBytes) send(calls, body)
  else if (calls.length === 1)
    refuse(calls[0]!, new CallError(body === null ? 'bad_request' : 'too_large', problem, false))
  else {
    // The batch is halved until each half fits, or consists of a single call that cannot be sent.
    const half = calls.length >> 1
    encodeBatch(calls.slice(0, half), stamp, send, refuse)
    encodeBatch(calls.slice(half), stamp, send, refuse)
  }
}
