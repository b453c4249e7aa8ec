/** Sends a call of the library whose payloads or results include large values. */
import { onAbort } from '../../platform/base/waiting.ts'
import type { Data, Envelope } from '../../protocol/envelope.ts'
import { LEVELS } from '../../protocol/levels.ts'
import { LIMITS } from '../../protocol/limits.ts'
import { IN_REQUESTS, mapHolders, placesOf } from '../../protocol/payload/fields.ts'
import type { WaitOptions } from '../calls/requests.ts'
import { CallError } from '../error.ts'
import { callWithUploads } from './commit.ts'
import type { Ask } from './transfer.ts'
import type { Transfer } from './transfers.ts'
import { LargeValue, prepareValue } from './value.ts'

/** All uploads of a request stay open until its commit, and a cluster has room for only `LIMITS.large.uploads`. */
const MOST_VALUES = 100
/** One server may be behind, or a new cluster may still raise its level. So many refusals take about 1.5 s. */
const LEVEL_REFUSALS = 5
const NEEDS_LEVEL = `needs level ${LEVELS.largeValues} of the rules`

/** @returns the data with a `LargeValue` for each payload that needs one, or null if none does @throws {CallError} */
export function withLargeValues({ service, data }: Envelope): Data | null {
  let count = 0
  const replaced = mapHolders(data, placesOf(IN_REQUESTS, service), (holder, field, path) => {
    const value = prepareValue(holder[field], path + field, 0)
    if (!(value instanceof LargeValue)) return holder
    if (++count <= MOST_VALUES) return { ...holder, [field]: value }
    throw new CallError('too_large', `a request may have at most ${MOST_VALUES} large values`, false)
  })
  return count > 0 ? replaced : null
}

export async function write(transfer: Transfer, { service, data, id }: Envelope, options: WaitOptions): Promise<Data> {
  const ask: Ask = (name, fields) =>
    name === 'upload:begin'
      ? begin(transfer, fields, options)
      : (name === 'upload:end' ? transfer.tidy : transfer.ask)(name, fields)
  const commit = (fields: Data, id: string): Promise<Data> => transfer.ask(service, fields, { id })
  try {
    const lane = service === 'queue.finish' ? 'outcomes' : 'messages'
    return await transfer.inTurn(lane, () => callWithUploads({ service, data, id: id!, ask, commit }))
  } catch (error) {
    if (!(error instanceof CallError && error.code === 'unknown_service')) throw error
    const limit = `a payload or result must have at most ${LIMITS.payloadBytes} bytes as JSON`
    const why = `a larger one ${NEEDS_LEVEL}; compasso status says whether a server is too old`
    throw new CallError('too_large', `${limit}, because ${why}`, false)
  }
}

/** Below the level, it fails as on an older server. The servers' own refusal would be retried until the upgrade. */
function begin(transfer: Transfer, fields: Data, options: WaitOptions): Promise<Data> {
  const ended = new AbortController()
  const forget = onAbort(transfer.signal, () => ended.abort(transfer.signal.reason))
  let refusals = 0
  const onRetry = (refusal: CallError): void => {
    if (!refusal.description.includes(NEEDS_LEVEL) || ++refusals < LEVEL_REFUSALS) options.onRetry?.(refusal)
    else ended.abort(new CallError('unknown_service', refusal.description, false))
  }
  return transfer.ask('upload:begin', fields, { signal: ended.signal, onRetry }).finally(forget)
}
