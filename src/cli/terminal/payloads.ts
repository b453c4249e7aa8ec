/** Reads payloads that a person gives as JSON. */
import { decodeLines } from '../../platform/text/decode.ts'
import { PayloadError } from '../../protocol/msgpack/from-json.ts'
import { parsePayload } from '../../protocol/msgpack/json-input.ts'
import { LARGE_JSON_BYTES, LARGE_LIMIT } from '../../protocol/payload/large-json.ts'
import type { Payload } from '../../protocol/payload/payload.ts'
import { misuse } from '../failure.ts'
import { say } from './output.ts'

/** @param what names the payload in an error @throws {Failure} */
export function readPayload(json: string, what = 'the payload'): Payload {
  try {
    return parsePayload(json, what)
  } catch (error) {
    throw error instanceof PayloadError ? misuse(error.message) : error
  }
}

/**
 * The JSON values on standard input. Each begins on a new line, and may have several lines.
 * @throws {Failure} at the first one that is not a payload
 */
async function* valuesOfInput(): AsyncGenerator<Payload, void> {
  let json = ''
  let open = 0
  let number = 0
  let what = ''
  for await (const line of decodeLines(process.stdin, 'standard input', LONGEST_LINE)) {
    number++
    if (json === '' && line.trim() === '') continue
    if (json === '') what = `standard input, line ${number}: the payload`
    json += `${line}\n`
    open += opened(line)
    if (json.length > LARGE_JSON_BYTES) throw misuse(`${what} is too long: ${LARGE_LIMIT}`)
    if (open > 0) continue
    yield readPayload(json, what)
    json = ''
  }
  if (json !== '') yield readPayload(json, what)
}

/** The same, with a note if the input is one list, as exports usually are. @param noun what each value becomes */
export async function* payloadsOfInput(noun: string): AsyncGenerator<Payload, void> {
  let count = 0
  let isList = false
  for await (const payload of valuesOfInput()) {
    isList = ++count === 1 && payload.text.startsWith('[')
    yield payload
  }
  if (isList) say(`the whole list is one ${noun} — for one ${noun} per item, pipe it through jq -c '.[]'`)
}

/** @throws {Failure} unless standard input has exactly one JSON value */
export async function onlyPayloadOfInput(): Promise<Payload> {
  const payloads: Payload[] = []
  if (!process.stdin.isTTY) for await (const payload of valuesOfInput()) if (payloads.push(payload) > 1) break
  if (payloads.length === 1) return payloads[0]!
  const count = payloads.length === 0 ? 'none' : 'several'
  throw misuse(`"-" stands for one JSON value on standard input, which has ${count}`)
}

const LONGEST_LINE = { maxBytes: LARGE_JSON_BYTES, tooLong: `it is too long: ${LARGE_LIMIT}` }

/** How many more brackets a line opens than it closes. */
function opened(line: string): number {
  let open = 0
  let isInText = false
  for (let at = 0; at < line.length; at++) {
    const character = line[at]!
    if (character === '"') isInText = !isInText
    else if (isInText) at += Number(character === '\\')
    else open += Number('[{'.includes(character)) - Number(']}'.includes(character))
  }
  return open
}
