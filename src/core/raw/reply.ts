/**
 * Encodes the reply to a *raw batch*: a client's MessagePack message with many publications, which the server handles
 * as bytes for speed. All its requests have the same answer. `spans` has a row of SPAN offsets into `body` for each
 * request, so each reply is made by copying the request's bytes up to the end of its id, and appending the answer.
 */

import { copy, type Fixed, fixed, put, viewOf } from '../../protocol/bytes.ts'
import { type Data, extend } from '../../protocol/envelope.ts'
import { setLastClock, WIDE } from '../../protocol/msgpack/carried.ts'
import { encode } from '../../protocol/msgpack/codec.ts'
import { ID_END, type RawBatch, SPAN, START } from './batch.ts'

/**
 * The last Lamport clock in the reply has a fixed width, so that it can be overwritten without decoding.
 * @param data the answer, with its timestamp
 */
export function encodeRawReply({ body, spans }: RawBatch, data: Data, clock: number): Buffer {
  const dataWith = (clock: number): Fixed => fixed(encode({ data: extend(data, { clock }) }).subarray(1))
  const usual = dataWith(clock)
  const last = dataWith(WIDE)
  // An array of replies has the same header as the array of requests.
  const header = spans[START]!
  let bytes = header + last.length - usual.length
  for (let row = 0; row < spans.length; row += SPAN) bytes += spans[row + ID_END]! - spans[row + START]! + usual.length
  const reply = Buffer.allocUnsafe(bytes)
  const from = viewOf(body)
  const to = viewOf(reply)
  let at = copy(to, 0, from, 0, header)
  for (let row = 0; row < spans.length; row += SPAN) {
    at = copy(to, at, from, spans[row + START]!, spans[row + ID_END]!)
    at = put(to, at, row + SPAN < spans.length ? usual : last)
  }
  setLastClock(reply, 'clock', clock)
  return reply
}
