/**
 * JSON-RPC 2.0 (https://www.jsonrpc.org/specification): parses a body, has its calls carried out, and formats the response. The
 * function that carries out a call is an argument.
 */

import { decodeBody, describeNotUtf8, isWellFormed } from '../../protocol/body-text.ts'
import { parseJson } from '../../protocol/envelope.ts'
import { valueToJson } from '../../protocol/json.ts'
import { LIMITS } from '../../protocol/limits.ts'
import { hasLongNumber } from '../../protocol/msgpack/json-input.ts'
import { IN_REQUESTS, placesOf } from '../../protocol/payload/fields.ts'
import { elementsAt, nextToken } from '../../protocol/payload/text.ts'
import { RPC_ERRORS } from '../../protocol/rpc-errors.ts'
import { firstOf, scanJson } from './json-scan.ts'

export type RpcError = { code: number; message: string; data?: Record<string, unknown> }
export type Params = Record<string, unknown> | unknown[]

export type Invocation = {
  method: string
  params: Params | undefined
  /** Its place in the batch, or null if it is not in a batch. */
  index: number | null
  /** Finds the call's object in the body's text. Only calls that may have payloads or long integers have it. */
  source?: () => { json: string; start: number }
  /** The JSON of the payloads that were cut out of the body, by their paths, such as `jobs.0.payload`. */
  large?: Map<string, Buffer>
}
/** `largeBytes`: so much of its JSON is large values, which have their room already. */
export type Result = { result: unknown; largeBytes?: number }
export type Invoke = (invocation: Invocation) => Promise<Result | { error: RpcError }>

/** Called before a result becomes part of the response. @returns an error to send instead, or null */
export type Admit = (bytes: number) => RpcError | null

export type Answered = {
  /** The body of the response, or null if only notifications were sent. Never rejects. */
  response: Promise<string | null>
  /** Resolves when every call has ended, notifications included. */
  done: Promise<unknown>
}

type Id = string | number | null
type Entry = { wrong: RpcError; id: Id | undefined } | (Invocation & { id: Id | undefined })
/** A parsed body. `batch`: it is an array, so the response must be an array too. */
export type Message = { entries: readonly Entry[]; batch: boolean }

/** Carries out the calls of a message. */
export function answer({ entries, batch }: Message, invoke: Invoke, admit: Admit = () => null): Answered {
  const all = entries.map((entry) => respond(entry, invoke, admit))
  // Notifications are carried out, but not answered (section 4.1), so the response does not wait for them.
  const wanted = all.filter((_, index) => entries[index]!.id !== undefined)
  const response = Promise.all(wanted).then((texts) => {
    if (texts.length === 0) return null
    return batch ? `[${texts.join(',')}]` : texts[0]!
  })
  return { response, done: Promise.all(all) }
}

/**
 * Parses a body. Errors in it become entries of the message, which are answered like calls. Never throws.
 * @param hasRoom called with the approximate number of values before they are created; if it returns false, the result is null
 */
export function readMessage(body: Uint8Array): Message
export function readMessage(body: Uint8Array, hasRoom: (values: number) => boolean): Message | null
export function readMessage(body: Uint8Array, hasRoom = (_: number): boolean => true): Message | null {
  // A single request may be sent to the cluster in a batch with others, which adds one level.
  const deepest = firstOf(body) === '[' ? LIMITS.depth : LIMITS.depth - 1
  const { depth, values } = scanJson(body, deepest)
  if (depth > deepest) return refused(invalid(`the body is nested more than ${deepest} deep`))
  if (!hasRoom(values)) return null
  const text = decodeBody(body)
  if (typeof text !== 'string') return refused(described(RPC_ERRORS.parse, describeNotUtf8(text)))
  const message = parseJson(text)
  if (message === undefined) return refused(RPC_ERRORS.parse)
  // The body is valid UTF-8, so only an escape such as \ud800 can produce half a character.
  const isWhole = HALF_ESCAPED.test(text) ? isWellFormed : () => true
  let starts: number[] | undefined
  const startOf = (index: number | null): number => {
    starts ??= index === null ? [nextToken(text, 0)] : elementsAt(text, nextToken(text, 0))
    return starts[index ?? 0]!
  }
  const read = (value: unknown, index: number | null): Entry => {
    const entry = readEntry(value, index, isWhole)
    if ('method' in entry && (placesOf(IN_REQUESTS, entry.method).length > 0 || hasLongNumber(entry.params)))
      entry.source = () => ({ json: text, start: startOf(index) })
    return entry
  }
  if (!Array.isArray(message)) return { entries: [read(message, null)], batch: false }
  if (message.length === 0) return refused(RPC_ERRORS.invalidRequest)
  if (message.length > LIMITS.batchEnvelopes)
    return refused(invalid(`a batch must have at most ${LIMITS.batchEnvelopes} requests, got ${message.length}`))
  return { entries: message.map(read), batch: true }
}

/** A message that is answered with one error. */
export const refused = (error: RpcError): Message => ({ entries: [{ wrong: error, id: null }], batch: false })

const HALF_ESCAPED = /\\u[dD][89a-fA-F]/

/** Parses a request object (section 4). */
function readEntry(value: unknown, index: number | null, isWhole: (params: unknown) => boolean): Entry {
  if (typeof value !== 'object' || value === null) return { wrong: RPC_ERRORS.invalidRequest, id: null }
  const { jsonrpc, method, params, id } = value as Record<string, unknown>
  if (!isId(id)) {
    const tooLarge = typeof id === 'number' ? invalid('a whole number as id must be within ±(2^53-1)') : null
    return { wrong: tooLarge ?? RPC_ERRORS.invalidRequest, id: null }
  }
  const structured = params === undefined || (typeof params === 'object' && params !== null)
  if (jsonrpc !== '2.0' || typeof method !== 'string' || !structured)
    return { wrong: RPC_ERRORS.invalidRequest, id: id ?? null }
  // MessagePack cannot encode half a character, and the whole batch with this call would be refused.
  if (!method.isWellFormed() || !isWhole(params)) return notText(id)
  return { method, params: params as Params | undefined, index, id }
}

/** The error for text with half a character. For a notification it is not sent. */
const notText = (id: Id | undefined): Entry => ({
  wrong: described(RPC_ERRORS.invalidParams, 'a text is not well-formed Unicode'),
  id,
})

/** Numbers that JavaScript cannot represent exactly are refused, because the response must have the same id. */
function isId(id: unknown): id is Id | undefined {
  if (typeof id === 'number') return Number.isSafeInteger(id) || (Number.isFinite(id) && !Number.isInteger(id))
  return id === undefined || id === null || typeof id === 'string'
}

async function respond(entry: Entry, invoke: Invoke, admit: Admit): Promise<string> {
  if ('wrong' in entry) return responseOf('error', entry.wrong, entry.id ?? null)
  const { id = null, ...invocation } = entry
  try {
    const outcome = await invoke(invocation)
    // The result of a notification is not sent.
    if (entry.id === undefined) return ''
    if ('error' in outcome) return responseOf('error', outcome.error, id)
    const text = responseOf('result', outcome.result ?? null, id)
    const noRoom = admit(Math.max(0, Buffer.byteLength(text) - (outcome.largeBytes ?? 0)))
    return noRoom === null ? text : responseOf('error', noRoom, id)
  } catch {
    return responseOf('error', RPC_ERRORS.internal, id)
  }
}

/** Formats a response object (section 5). */
const responseOf = (kind: 'result' | 'error', value: unknown, id: Id): string =>
  `{"jsonrpc":"2.0","${kind}":${valueToJson(value)},"id":${valueToJson(id)}}`

const invalid = (description: string): RpcError => described(RPC_ERRORS.invalidRequest, description)

export const described = (error: RpcError, description: string): RpcError => ({
  ...error,
  data: { code: 'bad_request', description, retriable: false },
})
