/** The conversion of payloads between MessagePack, JSON and JavaScript values. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import * as fc from 'fast-check'
import { escapeJson } from '../../../src/protocol/escape.ts'
import { decode, encode, encodeExactly } from '../../../src/protocol/msgpack/codec.ts'
import { parsePayload } from '../../../src/protocol/msgpack/json-input.ts'
import { asValue } from '../../../src/protocol/msgpack/payload-values.ts'
import { decodeAround } from '../../../src/protocol/msgpack/split-payloads.ts'
import { toPayload } from '../../../src/protocol/msgpack/to-json.ts'
import { REPLIES } from '../../../src/protocol/payload/fields.ts'
import { Payload } from '../../../src/protocol/payload/payload.ts'
import { runPython } from '../../support/clients/python.ts'
import { AWKWARD, AWKWARD_BYTES, HERE, withBytes } from '../../support/payloads.ts'

function textOf(bytes: Buffer): string {
  const payload = toPayload(bytes, 0, bytes.length)
  return payload instanceof Payload ? payload.text : `refused: ${payload.refusal.description}`
}

const hex = (text: string): Buffer => Buffer.from(text, 'hex')
const bytesOf = (json: string): string => encode(parsePayload(json)).toString('hex')

/** What a program gets for a payload. */
function inProgram(payload: Buffer): unknown {
  const reply = withBytes({ service: 'queue.job', data: { result: HERE } }, payload)
  return (decodeAround(reply, REPLIES, asValue, decode) as { data: { result: unknown } }).data.result
}

test('each kind of value has its text, and comes back from it', () => {
  const pairs: [bytes: string, json: string][] = [
    [AWKWARD_BYTES.toString('hex'), AWKWARD],
    ['93c0c2c3', '[null,false,true]'],
    ['96007fcc80ffe0d0df', '[0,127,128,-1,-32,-33]'],
    ['94d080d1ff7fd280000000d3ffffffff7fffffff', '[-128,-129,-2147483648,-2147483649]'],
    ['93ceffffffffcf0000000100000000cf0020000000000001', '[4294967295,4294967296,9007199254740993]'],
    ['d38000000000000000', '-9223372036854775808'],
    ['cb4415af1d78b58c40', '100000000000000000000.0'],
    ['cb444b1ae4d6e2ef50', '1e+21'],
    ['cb0000000000000001', '5e-324'],
    ['cb7ff8000000000001', '{"$msgpack":"y3/4AAAAAAAB"}'],
    ['caff800000', '{"$msgpack":"yv+AAAA="}'],
    ['c400', '{"$bin":""}'],
    ['a5efbbbf7f00', '"\ufeff\\u007f\\u0000"'],
    ['81a42462696ea0', '{"$msgpack":"gaQkYmluoA=="}'],
    ['82a42462696e01a42462696ea0', '{"$msgpack":"gqQkYmluAaQkYmluoA=="}'],
    ['82a42462696ea0a16101', '{"$bin":"","a":1}'],
  ]
  for (const [bytes, json] of pairs) assert.deepEqual([textOf(hex(bytes)), bytesOf(json)], [json, bytes])
})

test('other spellings of a value have the same text', () => {
  assert.equal(textOf(hex('dc0003cf0000000000000001db0000000161ca3dcccccd')), '[1,"a",0.10000000149011612]')
  const spelt = ' { "\\u0061" : [ 1.50 , 1E2, -0, "\\ud83c\\udfb5\\/" ],\r\n"b": { "\\u0024bin" : "\\/w==" } } '
  assert.equal(parsePayload(spelt).text, '{"a":[1.5,100.0,0,"🎵/"],"b":{"$bin":"/w=="}}')
})

test('a float has the digits that JavaScript gives it, whether or not it has few decimals', () => {
  const near = (middle: number): number[] => Array.from({ length: 3000 }, (_, i) => middle + i - 1500)
  const counts = [...near(0), ...near(999_999), ...near(2 ** 31)]
  for (const value of counts.flatMap((count) => [count / 10, count / 1000, count / 10_000, count * 0.001])) {
    const bytes = Buffer.alloc(9, 0xcb)
    bytes.writeDoubleBE(value, 1)
    assert.equal(textOf(bytes), Number.isInteger(value) ? `${value}.0` : String(value))
  }
})

test('texts, bytes, lists and maps keep their size where its encoding changes', () => {
  for (const size of [15, 16, 31, 32, 255, 256, 65_535, 65_536]) {
    const map = Object.fromEntries(Array.from({ length: size }, (_, i) => [`k${i}`, 0]))
    const smallMaps = Array(size).fill(new Map([[0, 0]]))
    for (const value of ['\0'.repeat(size), Buffer.alloc(size, 0xff), Array(size).fill(0.5), map, smallMaps]) {
      const bytes = encodeExactly(value)
      assert.ok(encode(new Payload(textOf(bytes))).equals(bytes), `${size} in ${bytes[0]}`)
    }
  }
})

test('JSON that cannot be a payload is refused with its cause', () => {
  const refused: [json: string, cause: RegExp][] = [
    ['{"a":}', /is not valid JSON/],
    ['18446744073709551616', /integer that does not fit into 64 bits: "18446744073709551616"/],
    ['-9223372036854775809', /does not fit into 64 bits/],
    ['9'.repeat(100_000), /does not fit into 64 bits/],
    ['1e999', /does not fit into a float/],
    ...['"\\ud800"', '"\\udc00"', '"\\ud800\\u0041"', '{"\\ud800":1}', '"\ud800"'].map((json): [string, RegExp] => [
      json,
      /not well-formed Unicode/,
    ]),
    ...['5', 'null', '"a"', '"QQ"', '"Q Q=="', '"-_8="', '{"$bin":""}'].map((json): [string, RegExp] => [
      `{"$bin":${json}}`,
      /\$bin that is not Base64/,
    ]),
    ['{"$msgpack":""}', /\$msgpack that is not one MessagePack value/],
    ['{"$msgpack":"AQI="}', /1 bytes follow/],
    ['{"$msgpack":"kgE="}', /ends too early/],
    ['{"$msgpack":"of8="}', /not UTF-8/],
    ['{"$msgpack":"1AUA"}', /extension/],
    [`${'['.repeat(10)}{"$msgpack":"kA=="}${']'.repeat(10)}`, /nested at most 10 deep/],
    ['['.repeat(3000) + ']'.repeat(3000), /nested at most 10 deep/],
  ]
  for (const [json, cause] of refused) assert.throws(() => parsePayload(json), cause, json.slice(0, 40))
})

const isLong = (value: bigint): boolean => !Number.isSafeInteger(Number(value))
const TEXT = fc.oneof(fc.string({ unit: 'binary' }), fc.constantFrom('$bin', '$msgpack', '__proto__', 'constructor'))
const { value: VALUE } = fc.letrec<{ value: unknown }>((tie) => ({
  value: fc.oneof(
    { maxDepth: 4 },
    fc.oneof(fc.constantFrom(null, true, false), fc.maxSafeInteger(), fc.double(), TEXT),
    fc.integer().map((whole) => whole / 1000),
    fc.bigInt(-(2n ** 63n), 2n ** 64n - 1n).filter(isLong),
    fc.uint8Array().map((bytes) => Buffer.from(bytes)),
    fc.integer().map((seconds) => new Date(1000 * seconds)),
    fc.array(tie('value'), { maxLength: 4 }),
    fc.array(fc.tuple(TEXT, tie('value')), { maxLength: 4 }).map((entries) => Object.fromEntries(entries)),
    fc
      .tuple(fc.oneof(fc.integer(), fc.array(TEXT), fc.constant(Buffer.of(1))), tie('value'))
      .map((entry) => new Map([entry])),
  ),
}))

test('random values come back from their text, as bytes and as values', async () => {
  const property = fc.property(VALUE, (value) => {
    const bytes = encodeExactly(value)
    const text = textOf(bytes)
    assert.equal(escapeJson(text), text)
    assert.equal(bytesOf(text), bytes.toString('hex'))
    assert.deepEqual(inProgram(bytes), value)
  })
  await fc.assert(property, { seed: 26, numRuns: 3000 })
})

test('a JavaScript value that would be changed is refused', () => {
  assert.throws(() => encodeExactly([`${'a'.repeat(100)}\ud800`]), /not well-formed/)
  assert.throws(() => encodeExactly({ a: new Set([1]) }), /no value for a Set/)
  assert.throws(() => encodeExactly(2n ** 64n), /64 bits/)
})

/** Prints random documents: their MessagePack, and their JSON as Python writes it. */
const DOCUMENTS = String.raw`
import base64, json, math, msgpack, random
r = random.Random(1)
TEXTS = ["", "$bin", "$msgpack", "__proto__", "1", "olá\n\"\\\u2028\U0001F3B5", "x" * 40, "}", "null"]
def value(depth):
    kind = r.randrange(9 if depth < 4 else 6)
    if kind == 0: return r.choice([None, True, False])
    if kind == 1: return r.choice([r.getrandbits(r.randint(1, 64)), -r.getrandbits(r.randint(1, 63))])
    if kind == 2: return r.choice([21.0, -0.0, r.random() * 10 ** r.randint(-30, 30), math.nan, -math.inf])
    if kind == 3: return r.choice(TEXTS)
    if kind == 4: return r.randbytes(r.choice([0, 3, 40]))
    if kind == 5: return msgpack.Timestamp(r.choice([10, 2**33, -5]), r.choice([0, 123456789]))
    if kind == 6: return [value(depth + 1) for _ in range(r.choice([0, 1, 2, 3, 17 if depth > 2 else 1]))]
    return {r.choice(TEXTS + [1, b"k"]): value(depth + 1) for _ in range(r.randrange(4))}
def plain(v):
    tagged = lambda tag, data: {tag: base64.b64encode(data).decode()}
    if isinstance(v, bytes): return tagged("$bin", v)
    if isinstance(v, list): return [plain(one) for one in v]
    if isinstance(v, dict) and all(isinstance(key, str) for key in v) and list(v) not in (["$bin"], ["$msgpack"]):
        return {key: plain(one) for key, one in v.items()}
    if isinstance(v, (dict, msgpack.Timestamp)) or isinstance(v, float) and not math.isfinite(v):
        return tagged("$msgpack", msgpack.packb(v))
    return v
for _ in range(3000):
    v = value(0)
    print(msgpack.packb(v).hex(), json.dumps(plain(v)))
`

test("the documents of Python's msgpack and json are the same payloads", async (t) => {
  const { code, stdout, stderr } = await runPython(['-c', DOCUMENTS]).catch(() => ({ code: 1, stdout: '', stderr: '' }))
  if (code !== 0 && !process.env.CI && /^$|No module/.test(stderr)) return t.skip('needs python3-msgpack')
  const lines = stdout.trimEnd().split('\n')
  assert.equal(lines.length, 3000, stderr)
  for (const line of lines) {
    const [bytes, json] = [line.slice(0, line.indexOf(' ')), line.slice(line.indexOf(' '))]
    const text = textOf(hex(bytes))
    assert.deepEqual(JSON.parse(text), JSON.parse(json))
    assert.deepEqual([bytesOf(text), bytesOf(json)], [bytes, bytes])
  }
})
