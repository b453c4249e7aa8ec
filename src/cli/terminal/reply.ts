/** Prints the reply of a service so that people can read it: field by field, with lists of maps as tables. */
import type { Data } from '../../client/client.ts'
import { escapeControls } from '../../platform/text/controls.ts'
import { showLarge } from '../../protocol/display/payloads.ts'
import { isMap } from '../../protocol/envelope.ts'
import type { Large } from '../../protocol/large.ts'
import { IN_REPLIES, mapHolders, placesOf } from '../../protocol/payload/fields.ts'
import { Payload } from '../../protocol/payload/payload.ts'
import { stringify } from '../../protocol/payload/text.ts'
import { print, printTable } from './output.ts'

/** Portuguese names of other fields, for older clients. */
const PORTUGUESE: ReadonlyMap<string, string> = new Map([
  ['resultado', 'result'],
  ['nome', 'name'],
  ['idade', 'age'],
  ['cidade', 'city'],
  ['instrumento', 'instrument'],
])

/** Only `--json` shows the fields that every reply has, and those that repeat another one. */
function isOmitted(name: string, data: Data): boolean {
  if (name === 'status') return /^(ok|sucesso)$/i.test(String(data.status))
  const english = PORTUGUESE.get(name)
  return name === 'timestamp' || name === 'clock' || (english !== undefined && data[english] === data[name])
}

/** The fields that hold a time, in milliseconds since 1970. */
const TIMES: ReadonlySet<string> = new Set(['time', 'timestamp', 'created', 'updated'])
/** The years 1973 to 5138. A plug-in's `time: 12` or `updated: 3` is a duration or a count. */
const isTime = (value: unknown): value is number => typeof value === 'number' && value >= 1e11 && value < 1e14
/** Formats milliseconds since 1970 as local date and time. */
export const timeOf = (value: unknown): string =>
  isTime(value) ? new Date(value).toLocaleString('sv-SE') : show(value)

/** Puts the size and the beginning at the place of each large value in a service's reply. */
export const withPreviews = (service: string, reply: Data): Data =>
  mapHolders(reply, placesOf(IN_REPLIES, service), (holder, field) => {
    const { large, message: _, ...others } = holder
    return isMap(large) ? { ...others, [field]: showLarge(large as Large) } : holder
  })

/** Prints a successful reply; `OK` if it has no fields to show. */
export function printReply(data: Data): void {
  const fields = Object.entries(data).filter(([name, value]) => !isOmitted(name, data) && value !== undefined)
  if (fields.length === 0) return print('OK')
  for (const [name, value] of fields) {
    if (isListOfMaps(value)) printMaps(value)
    else print(`${escapeControls(name)}: ${TIMES.has(name) ? timeOf(value) : show(value) || 'none'}`)
  }
}

const isListOfMaps = (value: unknown): value is Data[] =>
  Array.isArray(value) && value.length > 0 && value.every((one) => isMap(one) && !(one instanceof Payload))

/** Prints a table with a column for every field that occurs. */
function printMaps(maps: readonly Data[]): void {
  const columns = [...new Set(maps.flatMap((map) => Object.keys(map)))]
  printTable(
    columns,
    maps.map((map) => columns.map((column) => (TIMES.has(column) ? timeOf(map[column]) : show(map[column])))),
  )
}

/** Formats a value as one line, with control characters escaped. */
export function show(value: unknown): string {
  if (value === undefined || value === null) return ''
  if (Array.isArray(value) && value.every((one) => typeof one !== 'object')) return value.map(show).join(', ')
  if (isMap(value) || Array.isArray(value)) return escapeControls(stringify(value, JSON.stringify))
  return escapeControls(String(value))
}
