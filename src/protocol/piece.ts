/** The content of a piece in its line: a text if it is one, so that `grep` finds it, and otherwise Base64. */

import { isUtf8 } from 'node:buffer'
import { viewOf } from './bytes.ts'
import { GROWTH, putText } from './json-text.ts'
import { LIMITS } from './limits.ts'
import { packJson } from './msgpack/from-json.ts'
import { contentAt } from './msgpack/values.ts'
import { binaryIn, binaryPayload } from './payload/binary.ts'
import { PayloadBytes } from './payload/payload.ts'

const PAYLOAD_KEY = ',"payload":'
const [QUOTE, BACKSLASH] = [0x22, 0x5c]
/** Escapes can make a text six times as long. With this limit, its line is still shorter than the longest chain. */
const MOST_TEXT_BYTES = LIMITS.chainBytes - 4096

let scratch: Buffer | undefined

export function storePiece(data: Buffer): PayloadBytes {
  if (isUtf8(data)) {
    scratch ??= Buffer.allocUnsafeSlow(GROWTH * LIMITS.large.pieceBytes + 2)
    const end = putText(viewOf(scratch), 1, viewOf(data), 0, data.length)
    for (const at of [0, end]) scratch[at] = QUOTE
    if (end < MOST_TEXT_BYTES) return new PayloadBytes(Buffer.from(scratch.subarray(0, end + 1)))
  }
  return binaryPayload(data)
}

/** @param line without its newline */
export const pieceIn = (line: Buffer): Buffer =>
  restorePiece(line.subarray(line.indexOf(PAYLOAD_KEY) + PAYLOAD_KEY.length, -1))

export function restorePiece(json: Buffer): Buffer {
  if (json[0] !== QUOTE) return binaryIn(json) ?? Buffer.alloc(0)
  if (!json.includes(BACKSLASH)) return json.subarray(1, -1)
  const packed = packJson(json)
  return Buffer.from(packed.subarray(contentAt(packed, 0)))
}
