/**
 * JSON to and from RPC workers. It is translated like a payload, so that floats stay floats and integers keep their
 * digits. What cannot be a payload, for example because it is nested too deeply, is translated like other JSON.
 */
import { decodeBody } from '../../protocol/body-text.ts'
import { toJson } from '../../protocol/json.ts'
import { PayloadError, packJson } from '../../protocol/msgpack/from-json.ts'
import { scan } from '../../protocol/msgpack/scan.ts'
import { toPayload } from '../../protocol/msgpack/to-json.ts'
import { Payload } from '../../protocol/payload/payload.ts'

/** @param json a body that `fromJson` has accepted @returns null if it cannot be translated exactly */
export function fromExactJson(json: Buffer): Buffer | null {
  try {
    const packed = packJson(decodeBody(json.at(-1) === 0 ? json.subarray(0, -1) : json) as string)
    return scan(packed) === null ? Buffer.from(packed) : null
  } catch (error) {
    if (error instanceof PayloadError) return null
    throw error
  }
}

export function toExactJson(body: Buffer): Buffer | null {
  const payload = toPayload(body, 0, body.length)
  return payload instanceof Payload ? Buffer.from(payload.text) : toJson(body)
}
