/** Takes over the calls that send or receive large values. Any other call is only looked at, and nothing is copied. */
import { type Data, type Envelope, isMap } from '../../protocol/envelope.ts'
import type { Large } from '../../protocol/large.ts'
import { LIMITS } from '../../protocol/limits.ts'
import { hasPayloads } from '../../protocol/msgpack/json-input.ts'
import {
  IN_REPLIES,
  IN_REQUESTS,
  type PayloadField,
  type PayloadFields,
  WITHOUT_PIECES,
} from '../../protocol/payload/fields.ts'
import { SHARED_NAMES } from '../../protocol/shared-names.ts'
import { asRefusal } from '../calls/fields.ts'
import type { LargeCalls, Requests, Shared, WaitOptions } from '../calls/requests.ts'
import { completeRead, completeTake, fetchValue, hasLarge } from './replies.ts'
import type { Source } from './transfer.ts'
import { type Transfer, Transfers } from './transfers.ts'
import { checkSize, LargeValue, leastBytesOf } from './value.ts'
import { withLargeValues, write } from './writes.ts'

/** Fetches a value of a reply that has kept its `large`. */
export type FetchLarge = (source: Source, large: Large, options: WaitOptions) => Promise<unknown>

/** Schedules have no large values, and an RPC worker may have their names. */
const ownOf = (places: PayloadFields): ReadonlyMap<string, readonly PayloadField[]> =>
  new Map(Object.entries(places).filter(([service]) => !SHARED_NAMES.has(service) && !WITHOUT_PIECES.includes(service)))
const [WRITES, READS] = [ownOf(IN_REQUESTS), ownOf(IN_REPLIES)]

/** How the built-in services and the library itself refuse a long value. A plug-in's own refusal stands. */
const TOO_LONG = /bytes as JSON|^the request has more than/

type Test = (holder: Data, field: string) => boolean

function someHolder(data: Data, places: readonly PayloadField[], test: Test): boolean {
  for (const { name, inner } of places) {
    if (inner === null) {
      if (test(data, name)) return true
    } else if (Array.isArray(data[name]))
      for (const item of data[name]) if (isMap(item) && test(item, inner[0]!.name)) return true
  }
  return false
}

const exceeds =
  (most: number): Test =>
  (holder, field) =>
    holder[field] instanceof LargeValue || leastBytesOf(holder[field]) > most
const [exceedsLine, exceedsFrame] = [exceeds(LIMITS.payloadBytes), exceeds(LIMITS.frameBytes - 1)]

export function createLargeCalls(
  send: Requests['call'],
  { readPayload, keepsLarge }: Shared,
): LargeCalls & { fetch: FetchLarge } {
  const transfers = new Transfers(send)
  /** The services that have taken an upload. Any other may be a plug-in's, which gets whatever fits into a frame. */
  const builtIn = new Set<string>()

  function upload(request: Envelope, options: WaitOptions, deadline?: number): Promise<Data> | null {
    try {
      const data = hasPayloads(request.service, request.data) ? withLargeValues(request) : null
      const work = async (transfer: Transfer): Promise<Data> => {
        const reply = await write(transfer, { ...request, data: data! }, options)
        builtIn.add(request.service)
        return reply
      }
      return data && transfers.run(options, work, deadline)
    } catch (error) {
      return Promise.reject(asRefusal(error))
    }
  }

  return {
    transfers,
    beforeCopy(service, data) {
      if (WRITES.has(service) && data.message == null) checkSize(data.payload, 'payload')
    },
    beforeSending(request, options) {
      const places = WRITES.get(request.service)
      if (places === undefined || !someHolder(request.data, places, exceedsLine)) return null
      return builtIn.has(request.service) || someHolder(request.data, places, exceedsFrame)
        ? upload(request, options)
        : null
    },
    afterTooLarge: ({ envelope, options = {}, deadline }, { description }) =>
      WRITES.has(envelope.service) && TOO_LONG.test(description) ? upload(envelope, options, deadline) : null,
    afterReply({ envelope, options, deadline }, reply) {
      const places = READS.get(envelope.service)
      if (places === undefined || (options?.keepsLarge ?? keepsLarge) || !someHolder(reply, places, hasLarge))
        return reply
      const work = (transfer: Transfer): Promise<Data> =>
        envelope.service === 'queue.take'
          ? completeTake({ ...transfer, readPayload }, envelope.data, reply)
          : completeRead({ ...transfer, readPayload }, envelope, reply)
      return transfers.run(options ?? {}, work, deadline)
    },
    fetch: (source, large, options) =>
      transfers.run(options, (transfer) => fetchValue({ ...transfer, readPayload }, source, large)),
  }
}
