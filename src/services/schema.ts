/**
 * Building blocks for the zod schemas that check the requests of services. Each block refuses a bad value with one of
 * the protocol's error messages, and has a description, from which the reference and the help texts are made. "nil" is
 * MessagePack's null. Stored events have their own blocks, in stored-fields.ts.
 */
import { z } from 'zod'
import { type Data, isMap } from '../protocol/envelope.ts'
import { type ErrorCode, quote, type Refusal, refuse } from '../protocol/errors.ts'
import { LIMITS } from '../protocol/limits.ts'
import { encodeExactly } from '../protocol/msgpack/codec.ts'
import { toPayload } from '../protocol/msgpack/to-json.ts'
import { checkName, checkText } from '../protocol/names.ts'
import { BadPayload, bytesOfPayload, Payload } from '../protocol/payload/payload.ts'
import type { Query } from '../protocol/service.ts'
import { findAmong } from './look-alikes.ts'

/** A field with the name of a user, a channel or a playlist. @param description what the field names, for people */
export const name = (field: string, description: string) =>
  checked((value) => checkName(value, field)).meta({ description, minLength: 1, maxLength: LIMITS.nameLength })

/** A field with a text of at most 64 KiB. */
export const text = (field: string, description: string) =>
  checked((value) => checkText(value, field)).meta({ description, maxLength: LIMITS.messageBytes })

/** A text that must pass one of the protocol's checks. A refusal becomes a zod issue with the same error code. */
export function checked(check: (value: unknown) => Refusal | null) {
  return z.string({ error: ({ input }) => check(input)?.description ?? null }).check(({ value, issues }) => {
    const refusal = check(value)
    if (refusal !== null) issues.push(issueOf(value, refusal.code, refusal.description))
  })
}

/** An issue with one of the protocol's error codes. */
const issueOf = (input: unknown, code: ErrorCode, message: string) =>
  ({ code: 'custom', input, message, params: { code } }) as const

export const ANY_TYPE = ['object', 'array', 'string', 'number', 'boolean', 'null']

/** Turns one of the protocol's checks into an argument for zod's `check`, for a field of any type. */
export const refusing =
  (check: (value: unknown) => Refusal | null) =>
  ({ value, issues }: z.core.ParsePayload): void => {
    const refusal = check(value)
    if (refusal !== null) issues.push(issueOf(value, refusal.code, refusal.description))
  }

/**
 * A field with a payload, which is any value, including nil. A server has usually turned the request's bytes into a
 * `Payload` (the value as JSON) already, or into a `BadPayload` (a refusal) if that failed. Any other value is encoded
 * here.
 */
export const payloadField = (field: string, description: string, maxBytes: number = LIMITS.payloadBytes) =>
  z
    .unknown()
    .transform((value, { issues }): Payload => {
      const payload = value === undefined || value instanceof Payload ? value : asPayload(value)
      const refusal = checkPayload(payload, maxBytes)
      if (refusal === null) return payload as Payload
      issues.push(issueOf(value, refusal.code, `${field} ${refusal.description}`))
      return z.NEVER
    })
    .meta({ description, type: ANY_TYPE })

function asPayload(value: unknown): Payload | BadPayload {
  if (value instanceof BadPayload) return value
  const bytes = encodeExactly(value)
  return toPayload(bytes, 0, bytes.length)
}

function checkPayload(payload: Payload | BadPayload | undefined, maxBytes: number): Refusal | null {
  if (payload === undefined) return refuse('bad_request', 'is missing; it may be any value, also nil')
  if (payload instanceof BadPayload) return payload.refusal
  const bytes = bytesOfPayload(payload)
  if (bytes <= maxBytes) return null
  return refuse('too_large', `must have at most ${maxBytes} bytes as JSON, got ${bytes}`)
}

const DECIMAL = /^\s*[+-]?(\d+(\.\d*)?|\.\d+)(e[+-]?\d{1,3})?\s*$/i

/** A finite number. Decimal text is accepted too, because older clients send it. */
export const number = (description: string) =>
  z
    .union([z.number(), z.string()], { error: ({ input }) => notNumber(input) })
    .transform((value, { issues }) => {
      const parsed = typeof value === 'number' || DECIMAL.test(value) ? Number(value) : Number.NaN
      if (!Number.isFinite(parsed)) issues.push({ code: 'custom', input: value, message: notNumber(value) })
      return parsed
    })
    .describe(description)

const notNumber = (value: unknown): string => `must be a number, got ${shown(value)}`
/** Describes a received value, for the end of an error message. */
export const shown = (value: unknown): string => (value === undefined ? 'nothing' : quote(value))

/** A whole number in a range. */
export const whole = (min: number, max: number, description: string) =>
  z
    .number({ error: ({ input }) => `must be a whole number, got ${shown(input)}` })
    .int('must be a whole number')
    .min(min, `must be at least ${min}`)
    .max(max, `must be at most ${max}`)
    .describe(description)

/** An optional text with a maximum length, in code points. */
export const optionalText = (maxLength: number, description: string) =>
  z
    .string({ error: ({ input }) => `must be text, got ${shown(input)}` })
    .max(maxLength, `must have at most ${maxLength} characters`)
    .refine(isWellFormed, 'is not well-formed Unicode')
    .nullish()
    .describe(description)

const isWellFormed = (value: string): boolean => value.isWellFormed()

/** An optional text from a list. Another Unicode spelling of a listed text is accepted, and replaced by that text. */
export const oneOf = <const Texts extends readonly string[]>(texts: Texts, description: string) =>
  (
    z.preprocess(
      (value) => (typeof value === 'string' ? (findAmong(texts, value) ?? value) : value),
      z.enum(texts, { error: `must be one of ${texts.join(', ')}` }),
    ) as z.ZodType<Texts[number], Texts[number]>
  )
    .nullish()
    .describe(description)

/** A field that may be missing or nil, with its description. */
export const omissible = <Field extends z.ZodType>(field: Field) => field.nullish().describe(field.description!)

/** A request without fields. */
export const nothing = z.object({})

/** An optional whole number in a range. */
export const optional = (min: number, max: number, description: string) =>
  whole(min, max, description).nullish().describe(description)
const position = (description: string) => optional(0, Number.MAX_SAFE_INTEGER, description)

const DEFAULT_PAGE_ITEMS = 50

/** The fields of a request for a page of a log. A position is an event's number in the order of all events. */
export const page = {
  limit: optional(1, LIMITS.historyItems, 'the maximum number of items; 50 by default'),
  before: position('the newest items before this position'),
  after: position('the oldest items after this position'),
}

type PageRequest = { [Field in keyof typeof page]?: number | null | undefined }

/** Translates the fields of a page into those of a query. */
export const pageOf = ({ limit, before, after }: PageRequest): Pick<Query, 'limit' | 'before' | 'after'> => ({
  limit: limit ?? DEFAULT_PAGE_ITEMS,
  before: before ?? null,
  after: after ?? null,
})

type Renamed<Input, Names extends Record<string, string>> = Omit<Input, Names[keyof Names]> & {
  [Other in keyof Names]: Input[Names[Other] & keyof Input]
}

/**
 * A map whose fields have alternative names, which existing clients use. For example, `message` reads a request's
 * `from` as its `src`. Error messages use the name that was sent.
 * @param others alternative name → the field's own name; if both are sent, the own name counts
 */
export function alsoNamed<Shape extends z.ZodRawShape, const Names extends Record<string, keyof Shape & string>>(
  fields: z.ZodObject<Shape>,
  others: Names,
) {
  type Input = z.input<typeof fields>
  const names: [other: string, own: string][] = Object.entries(others)
  const schema = z.unknown().transform((data, { issues }) => {
    const map = data as Data
    const sent = isMap(data) ? names.filter(([other, own]) => map[own] == null && map[other] != null) : []
    const result = fields.safeParse({ ...map, ...Object.fromEntries(sent.map(([other, own]) => [own, map[other]])) })
    if (result.success) return result.data
    for (const issue of result.error.issues) issues.push(asSent(issue, sent))
    return z.NEVER
  })
  return schema.meta(describeNames(fields, names)) as unknown as z.ZodType<
    z.output<typeof fields>,
    Input | Renamed<Input, Names>
  >
}

/** Replaces the field's own name in an issue by the name that was sent. */
function asSent(issue: z.core.$ZodIssue, sent: readonly [other: string, own: string][]) {
  const { path, message } = issue
  const other = sent.find(([, own]) => own === path[0])?.[0]
  const changed =
    other === undefined
      ? { path, message }
      : { path: [other, ...path.slice(1)], message: message.replace(String(path[0]), other) }
  return { ...issue, ...changed, input: issue.input } as z.core.$ZodRawIssue
}

/**
 * The JSON schema of the fields with all their names. Alternative names are marked as deprecated, so that new clients
 * do not use them, and `x-same-as` has the field's own name.
 */
function describeNames(fields: z.ZodObject, names: readonly [other: string, own: string][]) {
  const { $schema: _, ...json } = z.toJSONSchema(fields, { io: 'input' })
  const alternatives = names.map(([other, own]) => [
    other,
    { ...Object(json.properties?.[own]), description: `the same as ${own}`, deprecated: true, 'x-same-as': own },
  ])
  return { ...json, properties: { ...json.properties, ...Object.fromEntries(alternatives) } }
}
