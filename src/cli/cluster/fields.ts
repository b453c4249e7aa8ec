import { escapeControls } from '../../platform/text/controls.ts'
import { type Data, isMap, parseJson } from '../../protocol/envelope.ts'
import {
  findChangedNumber,
  hasPayloads,
  keepDigits,
  makeExact,
  parsePayload,
  withAllDigits,
} from '../../protocol/msgpack/json-input.ts'
import { stringify } from '../../protocol/payload/text.ts'
import { DECIMAL, type Refuse, readDuration, splitUnit } from '../arguments/units.ts'
import { misuse } from '../failure.ts'

export type Field = {
  name: string
  /** The JSON types that it takes; empty if it takes any value. */
  types: ReadonlySet<string>
  /** The JSON types of a list's items. */
  itemTypes: ReadonlySet<string>
  required: boolean
  /** A second name of another field, for old clients. It is accepted as `name=value`, but not listed. */
  alias: boolean
  /** The name of the field that an alias stands for; otherwise the field's own name. */
  ownName: string
  description: string
}
export type KnownService = {
  name: string
  summary: string
  fields: readonly Field[]
  /** Whether the service is known to ignore every field that is not listed. */
  hasNoOtherFields?: boolean
  /** For a service of RPC workers: how many there are. */
  workers?: number
}

export type JsonSchema = {
  type?: string | string[]
  anyOf?: JsonSchema[]
  items?: JsonSchema
  properties?: Record<string, JsonSchema>
  required?: string[]
  description?: string
  deprecated?: boolean
  'x-same-as'?: unknown
}

/** Describes a field by its JSON schema, which may be a worker's, and malformed. */
export const fieldOf = (name: string, schema: JsonSchema, required: boolean): Field => ({
  name,
  types: typesOf(schema),
  itemTypes: new Set(variants(schema).flatMap(({ items }) => (items == null ? [] : [...typesOf(items)]))),
  required,
  alias: schema.deprecated === true,
  ownName: typeof schema['x-same-as'] === 'string' ? schema['x-same-as'] : name,
  description: typeof schema.description === 'string' ? schema.description : '',
})

const variants = (schema: JsonSchema): JsonSchema[] => [
  schema,
  ...(Array.isArray(schema.anyOf) ? schema.anyOf.filter(isMap).flatMap(variants) : []),
]
const typesOf = (schema: JsonSchema): Set<string> => new Set(variants(schema).flatMap(({ type }) => type ?? []))

/** The fields that can be given by position: all but the aliases. */
export const inOrder = (fields: readonly Field[]): Field[] => fields.filter(({ alias }) => !alias)

/** The fields as in the usage line of a command: `<user> <channel> [limit]`. */
export function usageOf({ fields }: KnownService): string {
  return inOrder(fields)
    .map(({ name, required }) => (required ? `<${name}>` : `[${name}]`))
    .join(' ')
}

const NAMED = /^([\p{L}_][\p{L}\p{M}\w.-]*)=(.*)$/su
const MAY_BE_TEXT = /^(0|[1-9]\d*)(\.\d+|e\d+)$/i

/**
 * Reads `field=value` as that field. All other words are the remaining fields, in order; a list takes all words that are left.
 * @param service null if its fields are not known. Then every word must be `field=value`, and a value that is valid JSON is read as JSON
 * @param note told of a number that may have been meant as a text
 * @throws {Failure} if there are more words than fields, a field is given twice, or a list is ambiguous
 */
export function readWords(service: KnownService | null, words: readonly string[], note?: (text: string) => void): Data {
  const data: Data = {}
  const read = (name: string, field: Field | null, text: string): unknown => {
    const value = field === null ? readAny(name, text) : readField(service!, field, text)
    const takesAny = field === null || field.types.size === 0 || isPayloadField(service, name)
    // A version such as 1.10 and a commit such as 4839e21 are numbers in JSON. Neither has a signed exponent.
    if (takesAny && MAY_BE_TEXT.test(text) && parsePayload(text).text !== text)
      note?.(`${name} is sent as the number ${stringify(value)} — for a text, write '"${text}"'`)
    return value
  }
  const rest: string[] = []
  const given = new Set<string>()
  for (const word of words) {
    const [, name, text] = NAMED.exec(word) ?? []
    if (name === undefined || text === undefined) {
      rest.push(word)
      continue
    }
    const field = service?.fields.find((one) => one.name === name) ?? null
    const ownName = field?.ownName ?? name
    if (given.has(ownName)) throw misuse(`the field ${ownName} is given twice`)
    given.add(ownName)
    data[name] = read(name, field, text)
  }
  const fields = inOrder(service?.fields ?? []).filter(({ name }) => !given.has(name))
  for (const field of fields) {
    if (rest.length === 0) break
    const takesAll = field.types.has('array') && !field.types.has('string') && rest.length > 1
    data[field.name] = takesAll ? readItems(field, rest.splice(0)) : read(field.name, field, rest.shift()!)
  }
  if (rest.length === 0) return data
  const wrong = 'the fields of this service are not known — give each value as field=value'
  throw misuse(service === null ? wrong : tooMany(service, rest[0]!))
}

/** Whether a field is a payload, or has some. A plug-in with the name of such a service may take a text there. */
export const isPayloadField = (service: KnownService | null, name: string): boolean =>
  service?.fields.some((field) => field.name === name && field.types.has('array')) === true &&
  hasPayloads(service.name, { [name]: null })

/** Like `readValue`, but JSON in the place of a payload stays exact. Any other text is a payload too: a text. */
function readField(service: KnownService, field: Field, text: string): unknown {
  if (!isPayloadField(service, field.name)) return readValue(field, text)
  const data = { [field.name]: parseField(field.name, text) }
  if (data[field.name] === undefined) return text
  return withExactPayloads(service.name, data, `{"${field.name}":${text}}`)[field.name]
}

/**
 * @param json the text of `data`
 * @param takesFloats whether the service reads every number as a float, as those of the servers do
 * @throws {Failure} if a value cannot arrive unchanged
 */
export function withExactPayloads(service: string, data: Data, json: string, takesFloats = false): Data {
  const refusal = makeExact(service, data, json)
  if (refusal !== null) throw misuse(refusal.description)
  const changed = keepDigits(data, json)
  if (changed !== null && !takesFloats) throw misuse(changed)
  return data
}

function readItems(field: Field, words: readonly string[]): unknown[] {
  refuseAmbiguity(field, words.join(' '))
  return words.map((one) => readScalar(field.itemTypes, one))
}

function refuseAmbiguity(field: Field, text: string): void {
  const ambiguity = ambiguityIn(field, text)
  if (ambiguity !== null) throw misuse(`${field.name}: ${ambiguity}`)
}

const tooMany = (service: KnownService, word: string): string =>
  service.fields.length === 0
    ? `${service.name} takes no values, but got ${JSON.stringify(word)}`
    : `too many values: ${service.name} takes ${usageOf(service)}, and ${JSON.stringify(word)} is left over`

/**
 * Converts text to a type that the field takes. Text that does not fit stays text, and the schema's check reports it.
 * @throws {Failure} if the text has two readings, or is broken JSON
 */
export function readValue(field: Field, text: string): unknown {
  const { name, types } = field
  if (text === 'null' && !field.required && types.size > 0 && !types.has('string') && !types.has('array')) return null
  if (LIKE_JSON.test(text) && (types.size === 0 || types.has('array'))) return readAny(name, text)
  if (types.has('array')) {
    refuseAmbiguity(field, text)
    return text === '' ? [] : text.split(separatorOf(field)).map((one) => readScalar(field.itemTypes, one.trim()))
  }
  if (types.has('object')) return readAny(name, text)
  if (types.has('integer') && !types.has('number') && !types.has('string')) {
    const refuse: Refuse = (why = 'it must be milliseconds, or have a unit, such as 5m') =>
      misuse(`${name}: ${JSON.stringify(text)} cannot be read — ${why}`)
    // `60.000` would pass as the whole number 60.
    if (DECIMAL.test(text)) return withAllDigits(splitUnit(text, refuse)[0], text)
    if (name.endsWith('_ms')) return Math.round(readDuration(text, refuse))
  }
  return readScalar(types, text)
}

/** Also with the single quotes that Windows's shell passes on, or that an editor has curled. */
const LIKE_JSON = /^\s*['‘’“]?[{[]/

/** @returns undefined if the text is not JSON @throws {Failure} if it begins like JSON nevertheless */
function parseField(name: string, text: string): unknown {
  try {
    return JSON.parse(text)
  } catch (error) {
    if (!LIKE_JSON.test(text)) return undefined
    const why = `${name} is not valid JSON: ${escapeControls((error as Error).message)}`
    throw misuse(`${why} — if it is meant as a text, write it as one of JSON: '"[a] b"'`)
  }
}

/** Reads a value of any type: JSON other than `null`, or else a text. */
function readAny(name: string, text: string): unknown {
  const value = withAllDigits(parseField(name, text) ?? text, text)
  const changed = findChangedNumber(name, value, text)
  if (changed !== null) throw misuse(changed)
  return value
}

/** Items are separated by commas; numbers also by spaces. */
const separatorOf = ({ itemTypes }: Field): RegExp => (itemTypes.has('number') ? /[\s,]+/ : /,/)

const WITH_ONE_COMMA = /^[+-]?\d+,\d[\d.]*$/
/** Nobody writes a list as `7,05`, `1,000` or `1.234,5`. */
const LIKE_ONE_NUMBER = /\d,0\d|^[+-]?[1-9]\d{0,2}(\.\d{3})+,\d+$/

/**
 * In many countries `7,5` is one number. A comma between digits separates items only if the text has no other separator.
 * @returns why a list of numbers has two readings; null if it has one, and for any other value
 */
export function ambiguityIn({ types, itemTypes }: Field, text: string): string | null {
  if (!types.has('array') || !itemTypes.has('number') || Array.isArray(parseJson(text))) return null
  const parts = text.split(/,?[\s;]+/).filter((part) => part !== '')
  const part = parts.find((one) => LIKE_ONE_NUMBER.test(one) || (parts.length > 1 && WITH_ONE_COMMA.test(one)))
  if (part === undefined) return null
  return `${JSON.stringify(part)} is ambiguous: the comma may be part of a number, or separate two — write decimals with a point, and spaces between numbers: 7.5 8.5`
}

function readScalar(types: ReadonlySet<string>, text: string): unknown {
  if ((types.has('number') || types.has('integer')) && DECIMAL.test(text)) return withAllDigits(Number(text), text)
  if (types.has('boolean') && (text === 'true' || text === 'false')) return text === 'true'
  return text
}
