/**
 * Describes whatever a handler has thrown, for a job's history and for warnings. The text has the error's class, code
 * and message, followed by its causes and the members of an `AggregateError`. An example is
 * `TypeError: fetch failed; caused by no route`. Any value may be thrown, including cycles and objects whose getters
 * throw, so the result is bounded and this code never throws itself.
 */
import { inspect, types } from 'node:util'
import { LIMITS } from '../protocol/limits.ts'

const NO_DESCRIPTION = 'no description'
/** These class names are omitted, because they add nothing, and programs compare the bare messages of such errors. */
const GENERIC_NAMES = new Set(['Error', 'JobError'])
/** The most errors in one text. */
const MAX_PARTS = 12
/** The most members of one `AggregateError` in the text. */
const MAX_MEMBERS = 3
/** A getter can make a chain of causes that never ends. */
const MAX_CHAIN_LENGTH = 1000

/** Never throws. The text is well-formed, not empty, and has at most 1,024 code units. */
export function textOf(thrown: unknown): string {
  const parts: string[] = []
  collect(thrown, '', parts, new Set())
  // The last cause is the root of the failure, so a long chain loses its middle.
  if (parts.length > MAX_PARTS) parts.splice(MAX_PARTS / 2, parts.length - MAX_PARTS + 1, '; …')
  return joinWithin(parts, LIMITS.errorLength).toWellFormed()
}

/** Under Jest, the errors of Node itself are no instances of the global `Error`. */
export const isError = (value: unknown): value is Error => value instanceof Error || types.isNativeError(value)

/**
 * Appends a part for the value, and for each of its members and causes.
 * @param lead the separator from the previous part
 */
function collect(thrown: unknown, lead: string, parts: string[], seen: Set<unknown>): void {
  if (seen.has(thrown) || seen.size >= MAX_CHAIN_LENGTH) return
  seen.add(thrown)
  const at = parts.push(lead + NO_DESCRIPTION) - 1
  try {
    parts[at] = lead + ((isError(thrown) ? summaryOf(thrown) : describe(thrown)) || NO_DESCRIPTION)
    if (!isError(thrown)) return
    const { errors, cause } = thrown as AggregateError
    if (Array.isArray(errors))
      for (const [index, member] of errors.slice(0, MAX_MEMBERS).entries())
        collect(member, `; ${index + 1} of ${errors.length}: `, parts, seen)
    if (cause != null) collect(cause, '; caused by ', parts, seen)
    // `using` throws this if a clean-up fails after another error.
    if (thrown.name === 'SuppressedError') {
      const { error, suppressed } = thrown as Error & { error?: unknown; suppressed?: unknown }
      collect(error, '; caused by ', parts, seen)
      collect(suppressed, '; after ', parts, seen)
    }
  } catch {
    // A getter or a proxy has thrown. The parts that were read so far are kept.
  }
}

function summaryOf(error: Error): string {
  const name = String((GENERIC_NAMES.has(error.name) ? error.constructor?.name : error.name) || 'Error')
  const message = describe(error.message ?? '')
  const { code } = error as { code?: unknown }
  const lacksCode = (typeof code === 'string' || typeof code === 'number') && !message.includes(String(code))
  const head = lacksCode ? `${name} [${code}]` : name
  if (message === '') return head
  return GENERIC_NAMES.has(head) ? message : `${head}: ${message}`
}

function describe(value: unknown): string {
  if (typeof value !== 'object' || value === null) return String(value)
  const name = value.constructor?.name ?? 'Object'
  const lead = name === 'Object' || name === 'Array' ? '' : `${name}: `
  try {
    const own = Array.isArray(value) || value.toString === undefined ? '' : String(value)
    if (own !== '' && !own.startsWith('[object ')) return lead + own
    const json = JSON.stringify(value, (_, part) => (isError(part) ? summaryOf(part) : part))
    if (json !== undefined && json !== '{}') return lead + json
  } catch {
    // The value has a cycle or a bigint, which JSON cannot represent.
  }
  return inspect(value, { depth: 1, breakLength: Number.POSITIVE_INFINITY, compact: true })
}

/**
 * Joins the parts within `maxLength`. Short ones stay whole, and the long ones are truncated to equal shares of the
 * rest.
 */
function joinWithin(parts: readonly string[], maxLength: number): string {
  if (parts.length === 1) return parts[0]!.slice(0, maxLength)
  const lengths = parts.map(({ length }) => length).sort((a, b) => a - b)
  let left = maxLength
  while (lengths.length > 0 && lengths[0]! * lengths.length <= left) left -= lengths.shift()!
  const share = lengths.length === 0 ? maxLength : Math.floor(left / lengths.length)
  return parts.map((part) => (part.length > share ? `${part.slice(0, share - 1)}…` : part)).join('')
}
