/** The replies that the broker writes for RPC workers. Their data has no clock until it is sent. */

import type { Request } from '../../protocol/envelope.ts'
import { errorData, isRetriable, type Refusal, readCode, refuse } from '../../protocol/errors.ts'
import { LIMITS } from '../../protocol/limits.ts'
import { Encoded, encode } from '../../protocol/msgpack/codec.ts'
import { arrayOf, entriesOf, entry, extended, isMapValue, mapOf } from '../../protocol/msgpack/entries.ts'
import { NIL } from '../../protocol/msgpack/values.ts'
import type { WorkerError } from '../../protocol/served.ts'
import type { Handed } from './pool.ts'

export const NO_DATA: Buffer = encode({})

type Header = Pick<Request, 'service' | 'id'>

export const refusalData = (refusal: Refusal, timestamp: number): Buffer => encode({ ...errorData(refusal), timestamp })

export function workerErrorData({ code, description }: WorkerError, timestamp: number): Buffer {
  return encode({ ...errorData(refuse(readCode(code) ?? 'internal', description)), code, timestamp })
}

/** Whether a retry after this error is another attempt. */
export const mayRunAgain = ({ code }: WorkerError): boolean => isRetriable(readCode(code) ?? 'internal')

/** A worker's reply as the data for its caller. Data is a map, so any other value becomes its field `result`. */
export function replyData(reply: Buffer | undefined, timestamp: number): Buffer {
  if (reply === undefined || reply[0] === NIL) return encode({ timestamp })
  const given = isMapValue(reply) ? entriesOf(reply) : [entry('result', reply)]
  const entries = given.filter(({ name }) => name !== 'clock')
  if (!entries.some(({ name }) => name === 'timestamp')) entries.push(entry('timestamp', encode(timestamp)))
  return mapOf(entries)
}

/** The data of the reply to `serve`. */
export function pollData(call: Handed | null, timestamp: number): Buffer {
  if (call === null) return encode({ status: 'OK', timestamp })
  const { token, id, request } = call
  return encode({ status: 'OK', call: token, id: id ?? undefined, request: new Encoded(request), timestamp })
}

const envelopeOf = ({ service, id }: Header, data: Buffer, clock: number): Buffer =>
  encode({ service, id: id ?? undefined, data: extended(data, { clock }) })

const TOO_LARGE = refuse('too_large', `the answer has more than ${LIMITS.frameBytes} bytes; ask for less`)
/** The space reserved for each envelope, enough for an error in place of an answer that is too large. */
const ERROR_BYTES = 800

/** Collects the answers to the envelopes of one message. The reply is never larger than a frame. */
export class Answers {
  readonly #headers: readonly Header[]
  readonly #isArray: boolean
  /** The data of an answer, or the whole envelope if the servers have made it. */
  readonly #parts: ({ data: Buffer } | { envelope: Buffer })[] = []
  #room: number
  missing: number

  constructor(headers: readonly Header[], isArray: boolean) {
    this.#headers = headers.map(({ service, id }) => ({ service, id }))
    this.#isArray = isArray
    this.#room = LIMITS.frameBytes - 8 - headers.length * ERROR_BYTES
    this.missing = headers.length
  }

  set(index: number, part: { data: Buffer } | { envelope: Buffer }, timestamp: number): void {
    // Service, id and clock take at most half of the reserved space.
    const size = 'data' in part ? part.data.length + ERROR_BYTES / 2 : part.envelope.length
    const more = Math.max(0, size - ERROR_BYTES)
    this.#parts[index] = more <= this.#room ? part : { data: refusalData(TOO_LARGE, timestamp) }
    if (more <= this.#room) this.#room -= more
    this.missing--
  }

  join(clock: number): Buffer {
    const envelopes = this.#parts.map((part, index) =>
      'data' in part ? envelopeOf(this.#headers[index]!, part.data, clock) : part.envelope,
    )
    return this.#isArray ? arrayOf(envelopes) : envelopes[0]!
  }
}
