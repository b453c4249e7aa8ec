/** A job's `meta`: a map of plain JSON that stands in its line directly before the payload. */
import { z } from 'zod'
import { type Data, isMap } from '../../protocol/envelope.ts'
import { refuse } from '../../protocol/errors.ts'
import { checkJson, type JsonLimits } from '../../protocol/json-values.ts'
import { LIMITS } from '../../protocol/limits.ts'
import { Payload } from '../../protocol/payload/payload.ts'
import { stringify } from '../../protocol/payload/text.ts'
import { refusing, shown } from '../schema.ts'

const metaWithin = (limits: JsonLimits) =>
  z
    .unknown()
    .check(
      refusing((meta) => {
        if (meta == null) return null
        return isMap(meta)
          ? checkJson('meta', meta, limits)
          : refuse('bad_request', `must be a map, got ${shown(meta)}`)
      }),
    )
    .optional()
    .meta({
      description: 'a map of JSON values beside the payload, such as a trace id',
      type: ['object', 'null'],
    }) as unknown as z.ZodOptional<z.ZodType<Data | null, Data | null>>

export const metaField = metaWithin(LIMITS.meta)
/** A listener keeps the properties of a message here, which may fill a frame of AMQP. */
export const listenerMetaField = metaWithin(LIMITS.listenerMeta)

/** Only a key can look like this, because quotes in texts are escaped. */
const SOUGHT_KEY = /(?<=[{,]")[pmr](?=(?:ayload|essage|esult)":)/g

/**
 * Readers find a line's last value by the first key `payload` or `message`, without following the nesting
 * (store/files/item.ts). So the first letter of such a key is written as an escape, which JSON reads alike.
 */
export function metaInLine(meta: Data): Payload {
  const text = stringify(meta)
  const hidden = text.replace(SOUGHT_KEY, (letter) => `\\u00${letter.charCodeAt(0).toString(16)}`)
  return new Payload(hidden)
}
