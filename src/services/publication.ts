/**
 * Builds the publication of a message in a channel, which is the map that subscribers receive. `publish` and the
 * services of job queues all write their messages to the log `publications.jsonl`, and share this form.
 */
import type { Data } from '../protocol/envelope.ts'
import { Payload } from '../protocol/payload/payload.ts'

export const PUBLICATIONS = 'publications'

/**
 * The map always has `user` and `message`, because the course's subscribers know nothing of payloads. `large` stands
 * for a payload that is stored in pieces.
 */
export function publicationOf(body: Data): Data {
  if (body.payload === undefined && body.large === undefined) return { type: 'publication', ...body }
  const map: Data = { type: 'publication', user: body.user ?? '', channel: body.channel, message: '' }
  for (const name in body) if (body[name] !== undefined && name !== 'user') map[name] = body[name]
  // A job's metadata may still be in its encoded form, but subscribers get it as a map.
  if (body.meta instanceof Payload) map.meta = body.meta.toJSON()
  return map
}
