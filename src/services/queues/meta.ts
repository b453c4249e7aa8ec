/**
 * A job's `meta` is a map of JSON values that its sender attaches beside the payload, such as a trace id. This file has
 * its schemas for requests, and its encoding in the job's stored line, where it stands directly before the payload.
 */
import { z } from 'zod'
import { type Data, isMap } from '../../protocol/envelope.ts'
import { type Refusal, refuse } from '../../protocol/errors.ts'
import { escapeJson } from '../../protocol/escape.ts'
import { checkJson, type JsonLimits } from '../../protocol/json-values.ts'
import { LIMITS } from '../../protocol/limits.ts'
import { escapeReservedKeys, MetaBytes } from '../../protocol/payload/meta.ts'
import { Payload } from '../../protocol/payload/payload.ts'
import { refusing, shown } from '../schema.ts'

export function checkMeta(meta: unknown, limits: JsonLimits): Refusal | null {
  if (meta == null) return null
  if (meta instanceof MetaBytes)
    return meta.bytes.length <= limits.bytes ? null : checkJson('meta', meta.toJSON(), limits)
  return isMap(meta) ? checkJson('meta', meta, limits) : refuse('bad_request', `must be a map, got ${shown(meta)}`)
}

const metaWithin = (limits: JsonLimits) =>
  z
    .unknown()
    .check(refusing((meta) => checkMeta(meta, limits)))
    .optional()
    .meta({
      description: 'a map of JSON values beside the payload, such as a trace id',
      type: ['object', 'null'],
    }) as unknown as z.ZodOptional<z.ZodType<Data | null, Data | null>>

export const metaField = metaWithin(LIMITS.meta)
/** The AMQP listener keeps a message's properties in `meta`. They may fill a frame, so its limit is higher. */
export const listenerMetaField = metaWithin(LIMITS.listenerMeta)

export const metaInLine = (meta: Data | MetaBytes): Payload =>
  meta instanceof MetaBytes ? meta : new Payload(escapeReservedKeys(escapeJson(JSON.stringify(meta))))
