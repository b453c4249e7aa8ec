/** Fetches the large payload of a live publication. */
import { type Data, isMap } from '../../protocol/envelope.ts'
import type { Large } from '../../protocol/large.ts'
import type { FetchLarge } from './calls.ts'
import { withoutPayload, withPayload } from './replies.ts'
import { isGone, type Source } from './transfer.ts'
import { InvalidValue } from './value.ts'

/** @returns a copy, because subscriptions share the map; null if the message was erased or has expired */
export async function completePublication(fetch: FetchLarge, map: Data, signal: AbortSignal): Promise<Data | null> {
  try {
    const payload = await fetch({ n: map.n, channel: map.channel } as Source, map.large as Large, { signal })
    // With PUBLICATION_ENVELOPE, it has its fields a second time.
    return { ...withPayload(map, payload), ...(isMap(map.data) && { data: withPayload(map.data, payload) }) }
  } catch (error) {
    if (error instanceof InvalidValue) return withoutPayload(map, error)
    if (isGone(error)) return null
    throw error
  }
}
