/** Describes the services as JSON-RPC methods. Their parameters come from the services' schemas. */
import { z } from 'zod'
import { type Data, isMap } from '../../protocol/envelope.ts'
import { quote, type Refusal, refuse } from '../../protocol/errors.ts'
import { hasLongNumber, hasPayloads, keepDigits, makeExact } from '../../protocol/msgpack/json-input.ts'
import { elementsAt, memberAt, valueAt } from '../../protocol/payload/text.ts'
import { isOfPlugin } from '../../protocol/plugin.ts'
import { describedBy, type Schema } from '../../protocol/service.ts'
import type { Invocation, Params } from './json-rpc.ts'

export type JsonSchema = Record<string, unknown>
export type Parameter = { name: string; required: boolean; schema: JsonSchema }
export type Method = {
  name: string
  summary: string
  parameters: readonly Parameter[]
  /** Whether the service is known to make no use of any other parameter. */
  hasNoOthers: boolean
  largeReplies: boolean
  /** Whether subscribers get its events. */
  publishes: boolean
  isOfPlugin: boolean
  /** For a service of RPC workers: how many there are. */
  workers?: number
}
/** By name. */
export type Methods = ReadonlyMap<string, Method>

type DescribedService = { summary: string; schema: Schema; largeReplies?: true; publication?: unknown }

/** Creates the methods. If the schema of a service is not from zod, its parameters are unknown, and can be given only by name. */
export function createMethods(services: ReadonlyMap<string, DescribedService>): Methods {
  const names = [...services.keys()].sort()
  return new Map(
    names.map((name) => {
      const { summary, schema, largeReplies = false, publication } = services.get(name)!
      const described = describedBy(schema)
      const traits = { hasNoOthers: hasNoOthers(described), largeReplies, publishes: publication !== undefined }
      return [
        name,
        { name, summary, parameters: parametersOf(described), ...traits, isOfPlugin: isOfPlugin(services.get(name)) },
      ]
    }),
  )
}

function hasNoOthers(schema: unknown): boolean {
  if (!(schema instanceof z.ZodType)) return false
  // A function that sees the request first may read any field.
  if (schema instanceof z.ZodPipe && schema.in instanceof z.ZodTransform) return false
  const { properties, additionalProperties } = z.toJSONSchema(schema, { io: 'input', unrepresentable: 'any' })
  return properties !== undefined && !additionalProperties
}

function parametersOf(schema: Schema): Parameter[] {
  if (!(schema instanceof z.ZodType)) return []
  // `input`: the request as it is sent, before the schema transforms it. Types that JSON Schema does not have become `any`.
  const options = { io: 'input', target: 'draft-7', unrepresentable: 'any' } as const
  return parametersIn(z.toJSONSchema(schema, options))
}

/** The parameters of a JSON Schema, which may be a worker's and have any form. */
export function parametersIn({ properties, required }: JsonSchema): Parameter[] {
  const parameters = Object.entries(isMap(properties) ? properties : {}).map(([name, one]) => ({
    name,
    required: Array.isArray(required) && required.includes(name),
    schema: isMap(one) ? one : {},
  }))
  // Optional parameters come last, because otherwise they could not be left out by position.
  return parameters.sort((a, b) => Number(b.required) - Number(a.required))
}

/**
 * Converts parameters to the data of a request. Parameters by position get the names of the schema's fields.
 * @returns the data, or what is wrong with the parameters
 */
export function dataOf(methods: Methods, name: string, params: Params | undefined): { data: Data } | { wrong: string } {
  if (params === undefined) return { data: {} }
  if (!Array.isArray(params)) return { data: params }
  const names = namesInOrder(methods.get(name))
  if (params.length > names.length) return { wrong: tooMany(methods, name, params.length) }
  return { data: Object.fromEntries(params.map((value, index) => [names[index]!, value])) }
}

/**
 * Makes the payloads in the result of `dataOf` exact, or else its integers.
 * @returns why a value cannot arrive unchanged, or null
 */
export function keepPayloads(methods: Methods, { method, params, source }: Invocation, data: Data): Refusal | null {
  if (source === undefined || methods.get(method)?.isOfPlugin) return null
  if (!hasPayloads(method, data) && !hasLongNumber(data)) return null
  const { json: body, start } = source()
  if (hasPayloads(method, data) && !Array.isArray(params))
    return makeExact(method, data, body, { start, field: 'params' })
  const json = byName(valueAt(body, memberAt(body, start, 'params')), methods.get(method))
  if (hasPayloads(method, data)) return makeExact(method, data, json)
  const changed = keepDigits(data, json)
  // The servers' own services take floats, and check their range.
  const isOfServers = methods.has(method) && methods.get(method)!.workers === undefined
  return changed === null || isOfServers ? null : refuse('bad_request', changed)
}

function byName(params: string, method: Method | undefined): string {
  if (params[0] === '{') return params
  const names = namesInOrder(method)
  const members = elementsAt(params, 0).map((at, index) => `${JSON.stringify(names[index])}:${valueAt(params, at)}`)
  return `{${members.join(',')}}`
}

/** The names of the parameters by position. Aliases of fields, which exist for old clients, are left out. */
const namesInOrder = (method: Method | undefined): string[] =>
  (method?.parameters ?? []).filter(({ schema }) => schema.deprecated !== true).map(({ name }) => name)

function tooMany(methods: Methods, name: string, given: number): string {
  const method = methods.get(name)
  if (method === undefined) return `the parameters of ${quote(name)} are not known: give them by name`
  const names = namesInOrder(method).join(', ')
  const takes = names === '' ? 'takes no parameters by position' : `takes ${names}`
  return `${name} ${takes}; got ${given}`
}
