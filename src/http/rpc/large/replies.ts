/** Puts the large values into the replies to one request, once memory is reserved for them. */
import type { WaitOptions } from '../../../client/calls/requests.ts'
import { CallError } from '../../../client/error.ts'
import { completeRead, completeTake, hasLarge, type Reading } from '../../../client/large/replies.ts'
import { Transfers } from '../../../client/large/transfers.ts'
import { LARGEST_BYTES } from '../../../platform/base/budgets.ts'
import type { Data } from '../../../protocol/envelope.ts'
import { LIMITS } from '../../../protocol/limits.ts'
import { asExact } from '../../../protocol/msgpack/payload-values.ts'
import { IN_REPLIES, mapHolders, placesOf } from '../../../protocol/payload/fields.ts'
import { Payload } from '../../../protocol/payload/payload.ts'
import type { Result } from '../json-rpc.ts'
import { memoryToSend, TOO_LARGE_TO_SEND } from './memory.ts'

/** `isPart`: the gateway makes this call as a part of another one, so it does not count against the caller's rate. */
export type PartOptions = WaitOptions & { isPart?: boolean }
type Call = (service: string, data: Data, options?: PartOptions) => Promise<Data>

/** Reserves memory until the response has been sent. @throws {CallError} if none becomes free */
export type Reserve = (bytes: number) => Promise<void>
export type Complete = (service: string, request: Data, reply: Data) => Result | Promise<Result>

const TOO_MANY = new CallError(
  'too_large',
  `the large values of this batch exceed ${LARGEST_BYTES >> 20} MiB; send smaller batches`,
  false,
)

/** @param call that of the caller, so that the servers check its rights for each piece */
export function createComplete(call: Call, reserve: Reserve): Complete {
  let left = LARGEST_BYTES
  const reserveFor = async (bytes: number): Promise<void> => {
    if (bytes > LARGEST_BYTES) throw TOO_LARGE_TO_SEND
    if (bytes > left) throw TOO_MANY
    left -= bytes
    await reserve(memoryToSend(bytes))
  }
  return (service, data, reply) => {
    if (largeBytesIn(service, reply) === 0) return { result: reply }
    const send: Call = (name, fields, options) => call(name, fields, { ...options, keepsLarge: true, isPart: true })
    return new Transfers(send).run({}, async (transfer) => {
      let reserved: Promise<void> | undefined
      let largeBytes = 0
      // The wait for memory is a part of the fetch, so a take extends its lease meanwhile, and releases it on failure.
      const inTurn: Reading['inTurn'] = async (_, fetch) => {
        // By now, the library has ended a page at `pageBytes`.
        reserved ??= reserveFor(Math.min(largeBytesIn(service, reply), LIMITS.large.bytes))
        const value = await reserved.then(fetch)
        if (value instanceof Payload) largeBytes += Buffer.byteLength(value.text)
        return value
      }
      const reading: Reading = { ...transfer, inTurn, readPayload: asExact, pageBytes: LARGEST_BYTES }
      const result = await (service === 'queue.take'
        ? completeTake(reading, data, reply)
        : completeRead(reading, { service, data }, reply))
      return { result, largeBytes }
    })
  }
}

function largeBytesIn(service: string, reply: Data): number {
  let bytes = 0
  mapHolders(reply, placesOf(IN_REPLIES, service), (holder) => {
    if (hasLarge(holder)) bytes += holder.large.bytes
    return holder
  })
  return bytes
}
