/**
 * Validates the frequent requests, and their long lists of jobs, quickly. zod checks every field that a map could have,
 * and makes 1 to 5 KB of garbage for each map. Here only the fields that a map has are checked, with the same schemas.
 * That gives no error messages, so `quickParser` runs the ordinary schema for a request that fails.
 */
import { z } from 'zod'
import { type Data, isMap } from '../../protocol/envelope.ts'
import { LIMITS } from '../../protocol/limits.ts'
import { PayloadBytes } from '../../protocol/payload/payload.ts'
import { isCount } from '../../protocol/replica.ts'
import { invalid, type Parsed } from '../../protocol/service.ts'
import { checkMeta } from './meta.ts'

/** Whether the schema of one of the most common fields would return this value as it is. */
function isPlainlyValid(name: string, value: unknown): boolean {
  if (name === 'n') return isCount(value) && value > 0
  if (name === 'meta') return checkMeta(value, LIMITS.meta) === null
  if (name !== 'payload' && name !== 'result') return false
  return value instanceof PayloadBytes && value.bytes.length <= LIMITS.payloadBytes
}

type Shape = Record<string, z.ZodType>

/**
 * @param isStrict whether an unknown field is a fault; otherwise it is left out
 * @returns a function that gives a new map, because a request may be checked again, or null for a fault
 */
function mapReader(shape: Shape, isStrict: boolean): (map: unknown) => Data | null {
  const fields = Object.entries(shape).map(([name, schema]) => ({
    name,
    schema,
    isRequired: !schema.safeParse(undefined).success,
  }))
  return (map) => {
    if (!isMap(map)) return null
    if (isStrict) for (const name in map) if (!Object.hasOwn(shape, name)) return null
    const parsed: Data = {}
    for (let at = 0; at < fields.length; at++) {
      const { name, schema, isRequired } = fields[at]!
      const value = map[name]
      if (!(name in map)) {
        if (isRequired) return null
      } else if (isPlainlyValid(name, value)) parsed[name] = value
      else {
        const { success, data } = schema.safeParse(value)
        if (!success) return null
        parsed[name] = data
      }
    }
    return parsed
  }
}

/** Gives the same result as `listOf(mapOf(shape))`, but does not say what is wrong with a list. */
export function quickListOf<Fields extends Shape>(
  shape: Fields,
): z.ZodType<z.output<z.ZodObject<Fields>>[], z.input<z.ZodObject<Fields>>[]> {
  const readItem = mapReader(shape, true)
  return z.any().transform((list: unknown, { issues }) => {
    const items = Array.isArray(list) && list.length <= LIMITS.leaseJobs ? list.map(readItem) : null
    if (items === null || items.includes(null)) issues.push({ code: 'custom', input: list })
    return items as z.output<z.ZodObject<Fields>>[]
  })
}

/**
 * Gives the same result as the schema, followed by the check `faultOf`.
 * @param schema has no checks beyond those of its fields
 * @param lists replaces some of its fields by `quickListOf`
 * @param faultOf says why valid fields do not fit together
 */
export function quickParser<Schema extends z.ZodObject>(
  schema: Schema,
  { lists, faultOf }: { lists?: Shape; faultOf?(request: z.output<Schema>): string | null } = {},
): (data: Data) => Parsed<z.output<Schema>> {
  const read = mapReader({ ...schema.shape, ...lists }, false)
  return (data) => {
    const request = read(data) as z.output<Schema> | null
    const parsed = request === null ? schema.safeParse(data) : { success: true as const, data: request }
    const fault = parsed.success ? faultOf?.(parsed.data) : null
    return fault == null ? parsed : invalid([], fault)
  }
}
