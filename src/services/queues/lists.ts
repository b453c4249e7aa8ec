/**
 * A fast path for validating long lists of jobs in requests. For each item, zod visits every field that the item could
 * have, and makes about 1 KB of garbage. `quickListOf` visits only the fields that the item has, with the same schemas.
 * It gives no error messages, so `parseEither` runs the ordinary schema again for a request that fails.
 */
import { z } from 'zod'
import { type Data, isMap } from '../../protocol/envelope.ts'
import { LIMITS } from '../../protocol/limits.ts'
import { PayloadBytes } from '../../protocol/payload/payload.ts'
import { isCount } from '../../protocol/replica.ts'

/** Whether the schema of one of the most common fields would return this value as it is. */
function isPlainlyValid(name: string, value: unknown): boolean {
  if (name === 'n') return isCount(value) && value > 0
  if (name !== 'payload' && name !== 'result') return false
  return value instanceof PayloadBytes && value.bytes.length <= LIMITS.payloadBytes
}

/**
 * Gives the same result as `listOf(mapOf(shape))`, but does not say what is wrong with a list. So combine a schema that
 * uses it with the full one, in `parseEither`.
 */
export function quickListOf<Shape extends Record<string, z.ZodType>>(
  shape: Shape,
): z.ZodType<z.output<z.ZodObject<Shape>>[], z.input<z.ZodObject<Shape>>[]> {
  const schemas = new Map(Object.entries(shape))
  const required = [...schemas].flatMap(([name, schema]) => (schema.safeParse(undefined).success ? [] : name))
  const readItem = (item: unknown): Data | null => {
    if (!isMap(item)) return null
    for (const name of required) if (item[name] === undefined) return null
    let parsed = item
    for (const name in item) {
      const schema = schemas.get(name)
      if (schema === undefined) return null
      if (isPlainlyValid(name, item[name])) continue
      const { success, data } = schema.safeParse(item[name])
      if (!success) return null
      if (data === item[name]) continue
      // The schema has converted the value. The request may be checked again, so only a copy of the item is changed.
      if (parsed === item) parsed = { ...item }
      parsed[name] = data
    }
    return parsed
  }
  return z.any().transform((list: unknown, { issues }) => {
    const items = Array.isArray(list) && list.length <= LIMITS.leaseJobs ? list.map(readItem) : null
    if (items === null || items.includes(null)) issues.push({ code: 'custom', input: list })
    return items as z.output<z.ZodObject<Shape>>[]
  })
}

/** Only a request that the quick schema refuses is checked by the full one, which names the fault. */
export function parseEither<Request>(
  quick: z.ZodType<Request>,
  full: z.ZodType<Request>,
): (data: Data) => z.ZodSafeParseResult<Request> {
  return (data) => {
    const parsed = quick.safeParse(data)
    return parsed.success ? parsed : full.safeParse(data)
  }
}
