/** The services that come with Compasso, from their own definitions. They are slow to load, so import this file only when needed. */
import { z } from 'zod'
import { describedBy, type Schema } from '../../protocol/service.ts'
import { createApplication } from '../../services/index.ts'
import { Failure } from '../failure.ts'
import { ambiguityIn, type Field, fieldOf, type JsonSchema, type KnownService, readValue } from './fields.ts'

const { services } = createApplication()

export const builtInServices = (): KnownService[] =>
  [...services].map(([name, { summary, schema }]) => ({
    name,
    summary,
    fields: fieldsOf(schema),
    hasNoOtherFields: true,
  }))

export const isBuiltIn = (service: string): boolean => services.has(service)

/** The fields of a request in the order of its schema. */
export function fieldsOf(schema: Schema): Field[] {
  const options = { io: 'input', unrepresentable: 'any' } as const
  const { properties = {}, required = [] } = z.toJSONSchema(describedBy(schema) as z.ZodType, options) as JsonSchema
  return Object.entries(properties).map(([name, one]) => fieldOf(name, one, required.includes(name)))
}

/** Checks the value of one field by the servers' own rules. Of a plug-in's value, only the form is checked. @returns what is wrong, or null */
export function whatIsWrong(service: string, field: Field, text: string): string | null {
  const ambiguity = ambiguityIn(field, text)
  if (ambiguity !== null) return ambiguity
  let value: unknown
  try {
    value = readValue(field, text)
  } catch (error) {
    if (error instanceof Failure) return error.message
    throw error
  }
  // The servers check what they have decoded, where a long integer is a number.
  const result = services.get(service)?.schema.safeParse(JSON.parse(JSON.stringify({ [field.name]: value })))
  if (result === undefined || result.success) return null
  return result.error.issues.find(({ path }) => path[0] === field.name)?.message ?? null
}
