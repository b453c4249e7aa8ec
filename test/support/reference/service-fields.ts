/** The tables of a service's fields: of its request from the schema, and of its reply from the compiler's types. */
import type { Parameter } from '../../../src/http/rpc/methods.ts'
import { code, table } from './markdown.ts'
import type { CommonRows } from './repeats.ts'

type Schema = {
  type?: string | string[]
  description?: string
  const?: unknown
  enum?: unknown[]
  anyOf?: Schema[]
  items?: Schema
  properties?: Record<string, Schema>
  required?: string[]
  minimum?: number
  maximum?: number
}

/** The protocol's words for the types of JSON Schema and TypeScript. */
const WORDS: Readonly<Record<string, string>> = {
  string: 'text',
  object: 'map',
  array: 'list',
  null: 'nil',
  true: 'boolean',
  false: 'boolean',
  unknown: 'any',
  recursive: 'any',
}

const either = (types: readonly string[]): string => (types.includes('any') ? 'any' : [...new Set(types)].join(' or '))

function typesOf({ anyOf, type = 'any', items, minimum, maximum, ...rest }: Schema): string[] {
  if (anyOf !== undefined) return anyOf.flatMap(typesOf)
  const values = rest.const === undefined ? rest.enum : [rest.const]
  if (values !== undefined) return values.map((value) => code(JSON.stringify(value)))
  if (items !== undefined) return [`list of ${either(typesOf(items))}`]
  const types = [type].flat().filter((one) => one !== 'null')
  if (types.includes('object') && types.includes('boolean')) return ['any']
  const hasRange = minimum !== undefined && maximum !== undefined && maximum < Number.MAX_SAFE_INTEGER
  const range = hasRange ? `, ${minimum.toLocaleString('en')} to ${maximum.toLocaleString('en')}` : ''
  return types.map((one) => (WORDS[one] ?? one) + range)
}

/**
 * A description states a default by ending in "; VALUE by default".
 * @param ofJob the parameters of `enqueue`; a map that has some of them as options only names those
 */
function requestRows(name: string, schema: Schema, isRequired: boolean, ofJob: readonly Parameter[]): string[][] {
  if (schema.description === undefined) throw new Error(`the field ${name} needs a description`)
  const [, text, byDefault = ''] = /^(.+?)(?:; ([^;]+) by default)?$/.exec(schema.description)!
  const shared: string[] = []
  const inner = (schema.anyOf ?? [schema]).flatMap((one) => {
    const { properties = {}, required = [] } = one.items ?? one
    return Object.entries(properties).flatMap(([key, field]) => {
      const isOfJob = ofJob.some((other) => other.name === key && other.schema.description === field.description)
      if (!isOfJob || required.includes(key))
        return requestRows(`${name}${one.items ? '[]' : ''}.${key}`, field, required.includes(key), ofJob)
      shared.push(code(key))
      return []
    })
  })
  const options = shared.length === 0 ? '' : `. Each may have ${shared.join(', ')}, as in [\`enqueue\`](#enqueue)`
  return [[code(name), either(typesOf(schema)), isRequired ? 'required' : byDefault, text + options], ...inner]
}

export const REQUEST_HEAD = ['request field', 'type', 'default', 'description']

/** For each field of a request, its own row, and then those of the fields inside it. */
export const requestFields = (parameters: readonly Parameter[], ofJob: readonly Parameter[]): string[][][] =>
  parameters.map(({ name, schema, required }) => requestRows(name, schema, required, ofJob))

/** What a field has in common with those of other services, where it may be required or not. */
export const sharedRow = ([name, type, byDefault, text]: readonly string[]): string[] => [
  name!,
  type!,
  byDefault === 'required' ? '' : byDefault!,
  text!,
]

/** The names of a request's common fields, and the table of the others. */
export function describeRequest(fields: readonly string[][][], common: CommonRows): [names: string[], table: string] {
  const isCommon = (rows: readonly string[][]): boolean => rows.length === 1 && common.has(sharedRow(rows[0]!))
  const names = fields
    .filter(isCommon)
    .flat()
    .map(([name, , byDefault]) => (byDefault === 'required' ? name! : name!.replace(/`$/, '?`')))
  const rows = fields.filter((one) => !isCommon(one)).flat()
  return [names, rows.length === 0 ? '' : table(REQUEST_HEAD, rows)]
}

/** @param facts what follows a value's path in each of its lines of api/services.txt, such as `[].n: number` */
function fieldsOf(facts: readonly string[]): [name: string, facts: string[]][] {
  const parts = facts.map((fact) => /^\.(\w+)(.+)/.exec(fact)).filter((part) => part !== null)
  const names = new Set(parts.map((part) => part[1]!))
  return [...names].map((name) => [name, parts.filter((part) => part[1] === name).map((part) => part[2]!)])
}

const after = (prefix: string, facts: readonly string[]): string[] =>
  facts.filter((fact) => fact.startsWith(prefix)).map((fact) => fact.slice(prefix.length))

const label = (name: string, facts: readonly string[]): string =>
  code(facts.includes(': undefined') || facts.includes(': unknown') ? `${name}?` : name)

/**
 * Within a map, only a field that has fields of its own, or a choice of texts, shows its type. Those of `large` and
 * `genre` are in the tables of `queue.job` and `catalog`.
 */
function member(name: string, facts: readonly string[]): string {
  const type = replyType(facts)
  return type.includes('`') && name !== 'large' && name !== 'genre'
    ? `${label(name, facts)}: ${type}`
    : label(name, facts)
}

/** A list of maps with the same fields as an earlier one refers to that. */
function members(fields: readonly [name: string, facts: string[]][]): string[] {
  const types = fields.map(([, facts]) => replyType(facts))
  return fields.map(([name, facts], index) => {
    const first = types.indexOf(types[index]!)
    const isRepeated = first < index && types[index]!.startsWith('list of {')
    return isRepeated ? `${label(name, facts)}: like ${code(fields[first]![0])}` : member(name, facts)
  })
}

function replyType(facts: readonly string[]): string {
  const fields = fieldsOf(facts)
  const isTuple = fields.some(([name]) => name === '0')
  if (isTuple) return 'list'
  const types = after(': ', facts)
    .filter((type) => type !== 'undefined')
    .map((type) => (type.startsWith('"') ? code(type) : (WORDS[type] ?? type)))
  const items = after('[]', facts)
  if (items.length > 0) types.push(`list of ${replyType(items)}`)
  if (fields.length > 0) types.push(`{${members(fields).join(', ')}}`)
  else if (after('.*', facts).length > 0) types.push('map')
  return either(types)
}

/** Empty for a service that the library has no types for. @param report the lines of api/services.txt */
export function replyTable(service: string, report: readonly string[]): string {
  const rows = fieldsOf(after(`${service} reply`, report))
    .filter(([name]) => !['clock', 'timestamp', 'stale'].includes(name))
    .map(([name, facts]) => [label(name, facts), replyType(facts)])
  const [name, type] = rows[0] ?? []
  if (rows.length === 1 && name === '`status`') return `The reply's ${name} is ${type}.`
  return rows.length === 0 ? '' : table(['reply field', 'type'], rows)
}
