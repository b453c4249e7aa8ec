/** Payloads. Whatever is accepted makes a valid line, and is the same payload after another round. */
import assert from 'node:assert/strict'
import { escapeJson } from '../../src/protocol/escape.ts'
import { decode, decodeRequest, encode, MalformedError } from '../../src/protocol/msgpack/codec.ts'
import { PayloadError } from '../../src/protocol/msgpack/from-json.ts'
import { parsePayload } from '../../src/protocol/msgpack/json-input.ts'
import { asExact, asValue } from '../../src/protocol/msgpack/payload-values.ts'
import { decodeAround } from '../../src/protocol/msgpack/split-payloads.ts'
import { REPLIES } from '../../src/protocol/payload/fields.ts'
import { Payload } from '../../src/protocol/payload/payload.ts'
import { isValidJson } from '../../src/protocol/payload/valid-json.ts'
import { JSON_TEXT, MESSAGEPACK } from '../formats.ts'
import { type Targets, unless } from '../target.ts'

const SAMPLES = [
  '{"t":21.0,"n":[-1,18446744073709551615,1e-7],"raw":{"$bin":"/wAB"},"é\\n":null}',
  '[{"$msgpack":"gsQBAQGAAg=="},{"__proto__":"\\ud83c\\udfb5"},true]',
]
const RESULT = encode({ service: 'queue.job', data: { result: null } }).subarray(0, -1)
const ENQUEUE = encode({ service: 'enqueue', data: { payload: null } }).subarray(0, -1)

function check(payload: Payload): true {
  assert.equal(escapeJson(payload.text), payload.text)
  assert.equal(parsePayload(payload.text).text, payload.text)
  decodeAround(Buffer.concat([RESULT, encode(payload)]), REPLIES, asValue, decode)
  return true
}

export const PAYLOADS: Targets = {
  payloads: () => ({
    format: MESSAGEPACK,
    samples: SAMPLES.map((json) => encode(parsePayload(json))),
    read(input) {
      for (const read of [asValue, asExact])
        unless(MalformedError, () => decodeAround(Buffer.concat([RESULT, input]), REPLIES, read, decode))
      const request = unless(MalformedError, () => decodeRequest(Buffer.concat([ENQUEUE, input])))
      const payload = (request as { data?: { payload?: unknown } } | undefined)?.data?.payload
      return payload instanceof Payload && check(payload)
    },
  }),
  'json-payloads': () => ({
    format: JSON_TEXT,
    samples: SAMPLES.map((json) => Buffer.from(json)),
    read(input) {
      const isValid = isValidJson(input)
      if (isValid) JSON.parse(input.toString())
      const payload = unless(PayloadError, () => parsePayload(input.toString()))
      assert.ok(isValid || payload === undefined)
      return payload !== undefined && check(payload)
    },
  }),
}
