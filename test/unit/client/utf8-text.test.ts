import assert from 'node:assert/strict'
import { test } from 'node:test'
import { capture } from '../../../src/protocol/capture.ts'
import { encodeExactly } from '../../../src/protocol/msgpack/codec.ts'
import { Utf8Text } from '../../../src/protocol/msgpack/utf8-text.ts'
import { stringify } from '../../../src/protocol/payload/text.ts'

test('a text that stays UTF-8 is encoded, copied and written like its string', () => {
  for (const times of [100, 10_000]) {
    const text = '\ufeffJoão "1"\n\u2028😀'.repeat(times)
    for (const convert of [encodeExactly, capture, stringify])
      assert.deepEqual(convert({ payload: new Utf8Text(Buffer.from(text)) }), convert({ payload: text }))
  }
})
