/** The lists of `rabbitmqadmin`, in the formats of its version 1. */
import { escapeControls } from '../../platform/text/controls.ts'
import { type Data, isMap } from '../../protocol/envelope.ts'
import { quote } from '../../protocol/errors.ts'
import { escapeJson } from '../../protocol/escape.ts'
import { misuse, type Values } from './words.ts'

/** The usual columns of each list. An empty list of columns stands for all. */
export const LISTS: ReadonlyMap<string, string[]> = new Map([
  ['list queues', ['name', 'messages']],
  ['list exchanges', ['name', 'type']],
  ['list bindings', ['source', 'destination', 'routing_key']],
  ['list vhosts', ['name', 'messages']],
  ['list connections', ['name', 'user', 'channels']],
  ['show overview', ['rabbitmq_version', 'cluster_name', 'queue_totals.messages', 'object_totals.queues']],
  ...['consumers', 'users', 'permissions', 'policies', 'operator_policies', 'nodes'].map((kind): [string, string[]] => [
    `list ${kind}`,
    [],
  ]),
])

const FIRST_COLUMNS = ['vhost', 'name', 'type', 'source', 'destination', 'destination_type', 'routing_key']

type Format = (columns: string[], rows: string[][], isQuiet: boolean) => string[]

const FORMATS: Readonly<Record<string, Format>> = {
  table: inBox,
  tsv: (columns, rows, isQuiet) => (isQuiet ? rows : [columns, ...rows]).map((row) => row.join('\t')),
  kvp: (columns, rows) => rows.map((row) => row.map((cell, at) => `${columns[at]}="${cell}"`).join(' ')),
  bash: (columns, rows) => [rows.map((row) => row[columns.indexOf('name')] ?? '').join(' ')],
  long(columns, rows) {
    const [rule, width] = [`\n${'-'.repeat(80)}\n`, Math.max(...columns.map(({ length }) => length))]
    const linesOf = (row: string[]): string[] => row.map((cell, at) => `${columns[at]!.padStart(width)}: ${cell}`)
    return [rule, ...rows.flatMap((row) => [...linesOf(row), rule])]
  },
}

export const isJson = ({ format = '' }: Values): boolean => /^(raw|pretty)_json$/.test(format)

/** Call this before a request that takes messages. @throws {AdminError} */
export function checkFormat(options: Values): void {
  if (options.format !== undefined && !isJson(options) && !Object.hasOwn(FORMATS, options.format))
    throw misuse(`Format ${quote(options.format)} not recognised`)
}

export function showList(items: Data[], named: string[], options: Values): string[] {
  if (isJson(options)) return [escapeJson(JSON.stringify(items, null, options.format === 'raw_json' ? 0 : 2))]
  const isPlain = options.non_interactive === 'true'
  const isQuiet = isPlain || options.quiet !== undefined
  if (items.length === 0) return isQuiet ? [] : ['No items']
  const cells = items.map((item) => new Map(flatten(item, named.length > 0 ? Infinity : Number(options.depth ?? 1))))
  const columns = named.length > 0 ? named : sortColumns(new Set(cells.flatMap((row) => [...row.keys()])))
  const rows = cells.map((row) => columns.map((column) => escapeControls(row.get(column) ?? '')))
  return FORMATS[options.format ?? (isPlain ? 'tsv' : 'table')]!(columns, rows, isQuiet)
}

const sortColumns = (all: ReadonlySet<string>): string[] => [
  ...FIRST_COLUMNS.filter((name) => all.has(name)),
  ...[...all].filter((name) => !FIRST_COLUMNS.includes(name)).sort(),
]

/** A nested field has a column with dots, down to this depth. */
function flatten(item: Data, depth: number, prefix = ''): [column: string, cell: string][] {
  return Object.entries(item).flatMap(([name, value]): [string, string][] => {
    if (!isMap(value) || name === 'definition') return [[prefix + name, cellOf(value)]]
    return depth > 1 ? flatten(value, depth - 1, `${prefix}${name}.`) : []
  })
}

function cellOf(value: unknown): string {
  if (typeof value === 'boolean') return value ? 'True' : 'False'
  if (Array.isArray(value) && value.every((one) => typeof one === 'string')) return value.join(' ')
  return typeof value === 'string' ? value : value === null ? '' : JSON.stringify(value)
}

function inBox(columns: string[], rows: string[][]): string[] {
  const widths = columns.map(({ length }, at) => rows.reduce((most, row) => Math.max(most, row[at]!.length), length))
  const rule = `+${widths.map((width) => '-'.repeat(width + 2)).join('+')}+`
  const line = (row: string[]): string => `| ${row.map((cell, at) => cell.padEnd(widths[at]!)).join(' | ')} |`
  const centred = columns.map((name, at) => name.padStart(Math.floor((widths[at]! + name.length) / 2)))
  return [rule, line(centred), rule, ...rows.map(line), rule]
}
