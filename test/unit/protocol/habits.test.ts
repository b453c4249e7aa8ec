/** What libraries in other languages send, and what they need to get. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Packr, pack, unpack } from 'msgpackr'
import { readEnvelope } from '../../../src/protocol/envelope.ts'
import { fromJson, isJson, toJson } from '../../../src/protocol/json.ts'
import { firstClock, lastClock, WIDE, withLastClock } from '../../../src/protocol/msgpack/carried.ts'
import { decode, decodeRequest, encode } from '../../../src/protocol/msgpack/codec.ts'

/** A login with one more field, whose value is given in hex. */
const loginWith = (field: string, hex: string): Buffer =>
  Buffer.concat([
    encode({ service: 'login', data: { user: 'ana', [field]: 0 } }).subarray(0, -1),
    Buffer.from(hex, 'hex'),
  ])

test('the last clock has 32 bits while it fits, so that msgpackr gives a number', () => {
  for (const clock of [0, 41, 2 ** 32 - 1, 2 ** 32]) {
    const body = withLastClock(encode({ data: { clock: WIDE } }), 'clock', clock)
    assert.deepEqual(unpack(body), { data: { clock: clock < 2 ** 32 ? clock : BigInt(clock) } })
    assert.equal(lastClock(body, 'clock'), clock)
  }
})

test('the broker reads a clock that is signed or a short float', () => {
  for (const hex of ['d028', 'd10028', 'd200000028', 'd30000000000000028', 'ca42200000'])
    assert.equal(firstClock(loginWith('clock', hex)), 40)
  assert.equal(firstClock(loginWith('clock', 'd0d8')), 0)
})

test('an empty array as data is an empty map', () => {
  assert.deepEqual(readEnvelope({ service: 'users', data: [] }), readEnvelope({ service: 'users' }))
})

test('undefined, and a timestamp in any extension, are nil', () => {
  const data = { clock: undefined, user: 'ana', token: undefined, bytes: Buffer.of(0xd4, 0, 0) }
  assert.deepEqual(decodeRequest(pack({ id: undefined, data })), {
    id: null,
    data: { ...data, clock: null, token: null },
  })
  const ofMsgpackLite = 'c7090dcb4279aa4b4e680000'
  for (const [field, hex] of [
    ['timestamp', ofMsgpackLite],
    ['created', ofMsgpackLite],
    ['timestamp', 'd7050000000100000002'],
  ] as const)
    assert.deepEqual(decodeRequest(loginWith(field, hex)), { service: 'login', data: { user: 'ana', [field]: null } })
})

test("a refusal names the cause in Compasso's own words", () => {
  assert.throws(() => decodeRequest(loginWith('x', 'd40100')), /extension .* got type 1$/)
  assert.throws(() => decodeRequest(loginWith('timestamp', 'c7090dcb')), /extension/)
  assert.throws(() => decodeRequest(new Packr().pack({ service: 'users' })), /useRecords: false/)
  assert.throws(() => decodeRequest(Buffer.from('81c4016101', 'hex')), /keys of a map must be text .* Perl/)
})

test('JSON is recognised after a byte order mark and white space, and may end with a zero', () => {
  for (const text of ['{"a":"é"}', '\ufeff{"a":"é"}', '\r\n {"a":"é"}\n', '{"a":"é"}\0']) {
    assert.ok(isJson(Buffer.from(text)))
    assert.deepEqual(decode(fromJson(Buffer.from(text)) as Buffer), { a: 'é' })
  }
  for (const body of [encode({}), encode([{}]), Buffer.from('GET /'), Buffer.from(' '), Buffer.alloc(0)])
    assert.equal(isJson(body), false)
})

test('JSON that cannot be passed on is refused with the cause', () => {
  const cases: [Buffer, RegExp][] = [
    [Buffer.from("{'password': 'secret'}"), /^bad_request the body is not valid JSON at position 1$/],
    [Buffer.from('{"a": NaN}'), /"N" was not expected$/],
    [Buffer.from('{"a":'), /ends too early/],
    [Buffer.from('{"a":"é"}', 'latin1'), /not UTF-8/],
    [Buffer.from('\ufeff{"a":1}', 'utf16le'), /the body is UTF-16/],
    [Buffer.from('{"a":1}', 'utf16le'), /the body is UTF-16/],
    [Buffer.from('{"a":["\\ud800"]}'), /not well-formed/],
    [Buffer.from('['.repeat(100_000) + ']'.repeat(100_000)), /nested more than 16/],
    [Buffer.from(JSON.stringify(Array(200_000).fill(0.5))), /^too_large as MessagePack/],
  ]
  for (const [body] of cases) assert.ok(isJson(body))
  for (const [body, reason] of cases) assert.match(Object.values(fromJson(body)).join(' '), reason)
})

test('bytes in a reply become text in JSON', () => {
  assert.equal(String(toJson(encode({ a: Buffer.from('é'), b: Buffer.of(255) }))), '{"a":"é","b":"/w=="}')
  assert.equal(toJson(Buffer.of(0xc1)), null)
})
