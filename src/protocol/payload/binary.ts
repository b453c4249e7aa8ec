/** A payload that is bytes, as its line has it: `{"$bin":"…"}`, with Base64. */
import { isAt } from '../bytes.ts'
import { BIN, PayloadBytes } from './payload.ts'

const [BEFORE, AFTER] = [`{"${BIN}":"`, '"}']
const BEFORE_BYTES = Buffer.from(BEFORE)

export function binaryPayload(data: Buffer): PayloadBytes {
  const base64 = data.toString('base64')
  const json = Buffer.allocUnsafe(BEFORE.length + base64.length + AFTER.length)
  let at = 0
  for (const part of [BEFORE, base64, AFTER]) at += json.write(part, at, 'latin1')
  return new PayloadBytes(json)
}

/** @returns null if the JSON is that of another payload, such as a map with further keys */
export function binaryIn(json: Buffer): Buffer | null {
  const end = json.length - AFTER.length
  if (!isAt(json, 0, BEFORE_BYTES) || json.indexOf('"', BEFORE.length) !== end) return null
  return Buffer.from(json.toString('latin1', BEFORE.length, end), 'base64')
}
