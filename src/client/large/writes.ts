/**
 * Sends a call of the client that has large values: payloads or results that must be uploaded in pieces before the
 * request itself. `withLargeValues` finds those values, and `write` uploads them and sends the request.
 */
import type { Data, Envelope } from '../../protocol/envelope.ts'
import { IN_REQUESTS, mapHolders, placesOf } from '../../protocol/payload/fields.ts'
import { CallError } from '../error.ts'
import { callWithUploads } from './commit.ts'
import type { Ask } from './transfer.ts'
import type { Transfer } from './transfers.ts'
import { LargeValue, prepareValue } from './value.ts'

/**
 * All uploads of a request stay open until it is stored, and a cluster allows only `LIMITS.large.uploads` open ones.
 */
const MAX_LARGE_VALUES = 100

/**
 * @returns the data with a `LargeValue` for each large payload or result, or null if it has none
 * @throws {CallError}
 */
export function withLargeValues({ service, data }: Envelope): Data | null {
  let count = 0
  const replaced = mapHolders(data, placesOf(IN_REQUESTS, service), (container, field, path) => {
    const value = prepareValue(container[field], path + field, 0)
    if (!(value instanceof LargeValue)) return container
    if (++count <= MAX_LARGE_VALUES) return { ...container, [field]: value }
    throw new CallError('too_large', `a request may have at most ${MAX_LARGE_VALUES} large values`, false)
  })
  return count > 0 ? replaced : null
}

export async function write(transfer: Transfer, { service, data, id }: Envelope): Promise<Data> {
  const ask: Ask = (name, fields) => (name === 'upload:end' ? transfer.cleanUp : transfer.ask)(name, fields)
  const commit = (fields: Data, id: string): Promise<Data> => transfer.ask(service, fields, { id })
  const lane = service === 'queue.finish' || service === 'workflow:run' ? 'outcomes' : 'messages'
  return transfer.inTurn(lane, () => callWithUploads({ service, data, id: id!, ask, commit }))
}
