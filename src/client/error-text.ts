/** Turns whatever a handler has thrown into a text that names its class and its cause. */
import { inspect, types } from 'node:util'
import { LIMITS } from '../protocol/limits.ts'

const NOTHING = 'no description'
/** These names say nothing, and programs compare the bare messages of such errors. */
const UNNAMED = new Set(['Error', 'JobError'])
/** The most errors in one text, and the most members of one `AggregateError`. */
const MOST_PARTS = 12
const MOST_MEMBERS = 3
/** A getter can make a chain of causes that never ends. */
const LONGEST_CHAIN = 1000

/** Never throws. The text is well-formed, not empty, and has at most 1,024 code units. */
export function textOf(thrown: unknown): string {
  const parts: string[] = []
  collect(thrown, '', parts, new Set())
  // The last cause is the root of the failure, so a long chain loses its middle.
  if (parts.length > MOST_PARTS) parts.splice(MOST_PARTS / 2, parts.length - MOST_PARTS + 1, '; …')
  return fit(parts, LIMITS.errorLength).toWellFormed()
}

/** Under Jest, the errors of Node itself are no instances of the global `Error`. */
export const isError = (value: unknown): value is Error => value instanceof Error || types.isNativeError(value)

/** Adds a part for the value, and for each of its members and causes. @param lead what joins it to the part before */
function collect(thrown: unknown, lead: string, parts: string[], seen: Set<unknown>): void {
  if (seen.has(thrown) || seen.size >= LONGEST_CHAIN) return
  seen.add(thrown)
  const at = parts.push(lead + NOTHING) - 1
  try {
    parts[at] = lead + ((isError(thrown) ? headOf(thrown) : describe(thrown)) || NOTHING)
    if (!isError(thrown)) return
    const { errors, cause } = thrown as AggregateError
    if (Array.isArray(errors))
      for (const [index, member] of errors.slice(0, MOST_MEMBERS).entries())
        collect(member, `; ${index + 1} of ${errors.length}: `, parts, seen)
    if (cause != null) collect(cause, '; caused by ', parts, seen)
    // `using` throws this if a clean-up fails after another error.
    if (thrown.name === 'SuppressedError') {
      const { error, suppressed } = thrown as Error & { error?: unknown; suppressed?: unknown }
      collect(error, '; caused by ', parts, seen)
      collect(suppressed, '; after ', parts, seen)
    }
  } catch {
    // A getter or a proxy has thrown. What was read so far stays.
  }
}

function headOf(error: Error): string {
  const name = String((UNNAMED.has(error.name) ? error.constructor?.name : error.name) || 'Error')
  const message = describe(error.message ?? '')
  const { code } = error as { code?: unknown }
  const lacksCode = (typeof code === 'string' || typeof code === 'number') && !message.includes(String(code))
  const head = lacksCode ? `${name} [${code}]` : name
  if (message === '') return head
  return UNNAMED.has(head) ? message : `${head}: ${message}`
}

function describe(value: unknown): string {
  if (typeof value !== 'object' || value === null) return String(value)
  const name = value.constructor?.name ?? 'Object'
  const lead = name === 'Object' || name === 'Array' ? '' : `${name}: `
  try {
    const own = Array.isArray(value) || value.toString === undefined ? '' : String(value)
    if (own !== '' && !own.startsWith('[object ')) return lead + own
    const json = JSON.stringify(value, (_, part) => (isError(part) ? headOf(part) : part))
    if (json !== undefined && json !== '{}') return lead + json
  } catch {
    // JSON has no cycles and no bigints.
  }
  return inspect(value, { depth: 1, breakLength: Number.POSITIVE_INFINITY, compact: true })
}

/** Joins the parts. Short ones stay whole, and the long ones share the room that is left. */
function fit(parts: readonly string[], room: number): string {
  if (parts.length === 1) return parts[0]!.slice(0, room)
  const lengths = parts.map(({ length }) => length).sort((a, b) => a - b)
  let left = room
  while (lengths.length > 0 && lengths[0]! * lengths.length <= left) left -= lengths.shift()!
  const share = lengths.length === 0 ? room : Math.floor(left / lengths.length)
  return parts.map((part) => (part.length > share ? `${part.slice(0, share - 1)}…` : part)).join('')
}
