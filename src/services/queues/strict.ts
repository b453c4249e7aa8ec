/**
 * Makes a service refuse requests with unknown fields. Most services ignore them, but in a write to a queue, a misspelt
 * field such as `delay` for `delay_ms` would silently change what happens to a job. `strict` wraps a service's schema
 * with that check. An unknown field whose value is null is still ignored.
 */
import type { z } from 'zod'
import type { Data } from '../../protocol/envelope.ts'
import { quote } from '../../protocol/errors.ts'
import { customSchema, describedBy, invalid, type Parsed, type Schema } from '../../protocol/service.ts'

/** Clients add these to every request. */
export const OF_ANY_REQUEST = ['timestamp', 'clock', 'token', 'user']

export const unknownField = (field: string, known: readonly string[]): string =>
  `unknown field ${quote(field)}; there are ${known.join(', ')}`

/** @param service its schema must describe a zod object */
export function strict<Service extends { schema: Schema }>(service: Service): Service {
  const { schema } = service
  const described = describedBy(schema)
  const fields = Object.keys((described as unknown as z.ZodObject).shape)
  const allowed = new Set([...fields, ...OF_ANY_REQUEST])
  const safeParse = (data: Data): Parsed => {
    for (const field in data) {
      if (allowed.has(field) || data[field] == null) continue
      return invalid([], unknownField(field, fields))
    }
    return schema.safeParse(data)
  }
  return { ...service, schema: customSchema(described, safeParse) }
}
