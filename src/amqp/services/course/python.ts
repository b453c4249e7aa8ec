/**
 * JSON as Python reads and writes it. Python tells `15` from `15.0`, and the old clients print the difference. So here
 * a Python int is a bigint, and a Python float is a number.
 */
import { isInteger, parse } from 'lossless-json'
import { scanJson } from '../../../http/rpc/json-scan.ts'
import { decodeBody } from '../../../protocol/body-text.ts'
import { escapeUnit } from '../../../protocol/escape.ts'
import { LIMITS } from '../../../protocol/limits.ts'

/** Python's own limit. Converting longer integers takes too much time. */
const MAX_DIGITS = 4300

/** Like `json.loads`. @returns undefined if the bytes are not JSON, or exceed the limits of the protocol */
export function loads(bytes: Uint8Array): unknown {
  if (bytes.length > LIMITS.frameBytes || scanJson(bytes, LIMITS.depth).depth > LIMITS.depth) return undefined
  const text = decodeBody(bytes)
  if (typeof text !== 'string') return undefined
  try {
    return parse(text, null, { parseNumber, onDuplicateKey: ({ newValue }) => newValue })
  } catch {
    return undefined
  }
}

export const parseNumber = (text: string): bigint | number =>
  isInteger(text) && text.length <= MAX_DIGITS ? BigInt(text) : Number(text)

/** Like `json.dumps`: a space after commas and colons, and only ASCII. */
export function dumps(value: unknown): string {
  if (typeof value === 'string') return JSON.stringify(value).replace(/[\u007f-\uffff]/g, escapeUnit)
  if (typeof value === 'number') return formatFloat(value)
  if (typeof value !== 'object' || value === null) return String(value ?? null)
  if (Array.isArray(value)) return `[${value.map(dumps).join(', ')}]`
  const fields = Object.entries(value).map(([name, inner]) => `${dumps(name)}: ${dumps(inner)}`)
  return `{${fields.join(', ')}}`
}

/** Both languages print the same digits, but change to an exponent at different sizes. */
function formatFloat(value: number): string {
  if (value === 0) return Object.is(value, -0) ? '-0.0' : '0.0'
  const size = Math.abs(value)
  if (size < 1e-4 || size >= 1e16) return value.toExponential().replace(/(?<=e[+-])\d$/, '0$&')
  return Number.isInteger(value) ? `${value}.0` : String(value)
}

/** The name of a value's type in Python's error messages, for values that are not numbers. */
export function typeName(value: unknown): string {
  if (value === null) return 'NoneType'
  if (typeof value === 'string') return 'str'
  return Array.isArray(value) ? 'list' : 'dict'
}
