/**
 * Completes a message that a live subscription has received without its payload. A payload above 256 KiB is stored in
 * pieces, so the publication has only a reference to it, in the field `large`. This file fetches the payload, and puts
 * it in place of that reference.
 */
import { type Data, isMap } from '../../protocol/envelope.ts'
import type { Large } from '../../protocol/large.ts'
import type { FetchLarge } from './calls.ts'
import { withoutPayload, withPayload } from './replies.ts'
import { isGone, type Source } from './transfer.ts'
import { InvalidValue } from './value.ts'

/**
 * @returns a copy of the publication, because subscriptions share the original; null if the message was erased or has
 *   expired
 */
export async function completePublication(
  fetch: FetchLarge,
  publication: Data,
  signal: AbortSignal,
): Promise<Data | null> {
  try {
    const payload = await fetch(
      { n: publication.n, channel: publication.channel } as Source,
      publication.large as Large,
      { signal },
    )
    // With the servers' setting PUBLICATION_ENVELOPE, a publication repeats its fields in `data`.
    return {
      ...withPayload(publication, payload),
      ...(isMap(publication.data) && { data: withPayload(publication.data, payload) }),
    }
  } catch (error) {
    if (error instanceof InvalidValue) return withoutPayload(publication, error)
    if (isGone(error)) return null
    throw error
  }
}
