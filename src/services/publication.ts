/** What subscribers get of a message in a channel, whichever service has written it. */
import type { Data } from '../protocol/envelope.ts'
import { Payload } from '../protocol/payload/payload.ts'

export const PUBLICATIONS = 'publications'

/** The map always has `user` and `message`, because some subscribers know nothing of payloads. */
export function publicationOf(body: Data): Data {
  if (body.payload === undefined && body.large === undefined) return { type: 'publication', ...body }
  const map: Data = { type: 'publication', user: body.user ?? '', channel: body.channel, message: '' }
  for (const name in body) if (body[name] !== undefined && name !== 'user') map[name] = body[name]
  // See queues/meta.ts.
  if (body.meta instanceof Payload) map.meta = body.meta.toJSON()
  return map
}
