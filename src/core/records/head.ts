/** Reads the body of a line up to its text or payload, which may be long and is not even looked at. */
import { closingQuote, isAt } from '../../protocol/bytes.ts'
import { type Data, isMap, parseJson } from '../../protocol/envelope.ts'
import type { WatchedLine } from '../../protocol/service.ts'
import { textOf } from './lines.ts'

const QUOTE = 0x22
const COMMA = 0x2c
const TIME = Buffer.from('","time":')
const SHORTEST_START = '{"clock":1,"origin":"server-1@1","seq":1,"id":"'.length
const LAST_KEYS = [Buffer.from(',"message":'), Buffer.from(',"payload":')]

/** The fields of the line that was read last, and their bytes. The next line usually has the same. */
let last: { fields: Data; bytes: Uint8Array } | null = null

/** Reads an event's line or its public line, with the same result. It must be valid JSON. */
export function readHead(n: number, rank: number, blob: Uint8Array, start: number, end: number): WatchedLine {
  let at = start + SHORTEST_START
  while (at < end && !(blob[at] === QUOTE && isAt(blob, at, TIME))) at++
  let time = 0
  for (at += TIME.length; blob[at]! >= 0x30 && blob[at]! <= 0x39; at++) time = time * 10 + blob[at]! - 0x30
  while (at < end && blob[at] !== COMMA) at++
  const fields = last !== null && isAt(blob, at, last.bytes) ? last.fields : readFields(blob, at, end)
  return { n, rank, time, bytes: Math.max(0, end - at), fields }
}

function readFields(blob: Uint8Array, start: number, end: number): Data {
  for (let at = start; at < end; at++) {
    const byte = blob[at]
    if (byte === QUOTE) at = closingQuote(blob, at + 1, end)
    else if (byte === COMMA && LAST_KEYS.some((key) => isAt(blob, at, key))) {
      const fields = parseJson(`{${textOf(blob, Math.min(start + 1, at), at)}}`)
      if (!isMap(fields)) break
      last = { fields, bytes: Uint8Array.prototype.slice.call(blob, start, at + LAST_KEYS[0]!.length) }
      return fields
    }
  }
  return {}
}
