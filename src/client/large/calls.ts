/**
 * Makes large values transparent to the callers of `client.call`. A payload or result above 256 KiB cannot be stored in
 * one piece, so it is uploaded in pieces before its request, and a reply has only a reference to it, in the field
 * `large`. This file has the hooks that inspect each request and reply, and start an upload or a fetch where one is
 * needed. Ordinary calls pass through without being copied.
 *
 * A request is uploaded at once (`beforeSending`) only if a cheap bound shows that a value is large. Any other request
 * is sent whole, and is uploaded if it is refused as too large (`afterTooLarge`). `afterReply` fetches the values that
 * a reply refers to, unless the caller wants the references (`keepsLarge`).
 */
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

/** Fetches the value that a reference in a reply stands for. */
export type FetchLarge = (source: Source, large: Large, options: WaitOptions) => Promise<unknown>

/**
 * The services that support large values, each with its payload fields. Schedules and signals (`WITHOUT_PIECES`) are
 * excluded, and so are the services whose names a user's RPC worker may have too (`SHARED_NAMES`).
 */
const withLargeSupport = (places: PayloadFields): ReadonlyMap<string, readonly PayloadField[]> =>
  new Map(Object.entries(places).filter(([service]) => !SHARED_NAMES.has(service) && !WITHOUT_PIECES.includes(service)))
const WRITES = withLargeSupport(IN_REQUESTS)
const READS = withLargeSupport(IN_REPLIES)

/** Matches how built-in services and the library refuse a long value. A plug-in's own refusal causes no upload. */
const TOO_LONG = /bytes as JSON|^the request has more than/

type FieldTest = (container: Data, field: string) => boolean

/** Whether the test is true for any payload field of the data, or of the items in its lists. */
function somePayloadField(data: Data, places: readonly PayloadField[], test: FieldTest): boolean {
  for (const { name, inner } of places) {
    if (inner === null) {
      if (test(data, name)) return true
    } else if (Array.isArray(data[name]))
      for (const item of data[name]) if (isMap(item) && test(item, inner[0]!.name)) return true
  }
  return false
}

const exceeds =
  (maxBytes: number): FieldTest =>
  (container, field) =>
    container[field] instanceof LargeValue || leastBytesOf(container[field]) > maxBytes
const exceedsPayloadLimit = exceeds(LIMITS.payloadBytes)
const exceedsFrame = exceeds(LIMITS.frameBytes - 1)

export function createLargeCalls(
  send: Requests['call'],
  { readPayload, keepsLarge }: Shared,
): LargeCalls & { fetch: FetchLarge } {
  const transfers = new Transfers(send)
  /**
   * The services that have accepted an upload. Any other may belong to a plug-in, which supports no uploads, so a
   * request for it is first sent whole if it fits into a network frame.
   */
  const acceptsUploads = new Set<string>()

  /**
   * Sends a request with uploads.
   * @returns null if none of its values is large
   */
  function upload(request: Envelope, options: WaitOptions, deadline?: number): Promise<Data> | null {
    try {
      const data = hasPayloads(request.service, request.data) ? withLargeValues(request) : null
      const work = async (transfer: Transfer): Promise<Data> => {
        const reply = await write(transfer, { ...request, data: data! })
        acceptsUploads.add(request.service)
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
      // A `publish` with a text in `message` ignores its payload.
      if (WRITES.has(service) && data.message == null) checkSize(data.payload, 'payload')
    },
    beforeSending(request, options) {
      const places = WRITES.get(request.service)
      if (places === undefined || !somePayloadField(request.data, places, exceedsPayloadLimit)) return null
      return acceptsUploads.has(request.service) || somePayloadField(request.data, places, exceedsFrame)
        ? upload(request, options)
        : null
    },
    afterTooLarge: ({ envelope, options = {}, deadline }, { description }) =>
      WRITES.has(envelope.service) && TOO_LONG.test(description) ? upload(envelope, options, deadline) : null,
    afterReply({ envelope, options, deadline }, reply) {
      const places = READS.get(envelope.service)
      if (places === undefined || (options?.keepsLarge ?? keepsLarge) || !somePayloadField(reply, places, hasLarge))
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
