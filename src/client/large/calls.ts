/** Lets any call send and receive large values. A call without one is sent as it is. */
import type { Data } from '../../protocol/envelope.ts'
import type { Large } from '../../protocol/large.ts'
import { encodeExactly } from '../../protocol/msgpack/codec.ts'
import { hasPayloads } from '../../protocol/msgpack/json-input.ts'
import type { ReadPayload } from '../../protocol/msgpack/split-payloads.ts'
import { IN_REPLIES, IN_REQUESTS, mapHolders, placesOf } from '../../protocol/payload/fields.ts'
import { type Ask, fetchPieces, type Source } from './transfer.ts'
import { fromLarge, toLarge } from './value.ts'

/** @returns the data with a `LargeValue` for each payload that needs one, or null if none does @throws {CallError} */
export function withLargeValues(service: string, data: Data): Data | null {
  if (service === 'schedule.set' || !hasPayloads(service, data)) return null
  let isFound = false
  const replaced = mapHolders(data, placesOf(IN_REQUESTS, service), (holder, field, path) => {
    const value = holder[field] === undefined ? null : toLarge(encodeExactly(holder[field]), path + field)
    isFound ||= value !== null
    return value === null ? holder : { ...holder, [field]: value }
  })
  return isFound ? replaced : null
}

/** Replaces each `large` in a reply by its value. @returns the reply itself if it has none */
export function withWholeValues(
  ask: Ask,
  { service, data }: { service: string; data: Data },
  reply: Data,
  readPayload: ReadPayload,
): Data | Promise<Data> {
  const found: [holder: Data, field: string][] = []
  mapHolders(reply, placesOf(IN_REPLIES, service), (holder, field) => {
    if (holder.large !== undefined) found.push([holder, field])
    return holder
  })
  const fetchAll = async (): Promise<Data> => {
    for (const [holder, field] of found) {
      const [n, queue] = [holder.n, holder.queue ?? data.queue]
      const source = queue == null ? { n, channel: holder.channel } : { n, queue, result: field === 'result' }
      holder[field] = fromLarge(await fetchPieces(ask, source as Source, holder.large as Large), readPayload)
      delete holder.large
      if (field === 'payload') holder.message = ''
    }
    return reply
  }
  return found.length === 0 ? reply : fetchAll()
}
