/** A payload that stays bytes gives the same lines and replies as one that is a string. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import * as fc from 'fast-check'
import { readHead } from '../../../src/core/records/head.ts'
import { createLineWriter, type LineHead, makeLine, takeLines } from '../../../src/core/records/lines.ts'
import { writeLine } from '../../../src/core/records/new-lines.ts'
import { escapeJson } from '../../../src/protocol/escape.ts'
import { LIMITS } from '../../../src/protocol/limits.ts'
import { encode } from '../../../src/protocol/msgpack/codec.ts'
import { textToPayloadBytes, toPayloadBytes } from '../../../src/protocol/msgpack/to-json.ts'
import { Payload } from '../../../src/protocol/payload/payload.ts'
import { bytesOfJson, stringify } from '../../../src/protocol/payload/text.ts'
import { makeOrigin, type Rank } from '../../../src/protocol/replica.ts'
import { CATALOG } from '../../../src/services/logs.ts'
import { readItem, readItemBytes } from '../../../src/store/files/item.ts'

const HEAD = { clock: 7, origin: makeOrigin(1 as Rank, 1), seq: 3, id: 'i', time: 1000 }
const EVERY_CHARACTER = String.fromCodePoint(...Array.from({ length: 0x2100 }, (_, code) => code), 0x1f3b7)
const VALUES = [
  ...[null, 12, '', 'x'.repeat(200_000), EVERY_CHARACTER, { text: 'é"\\\n', list: [1, { payload: '}' }] }],
  // Each escape at each place of a group of four bytes.
  ...[0, 1, 2, 3].map((shift) => `${'x'.repeat(shift)}abcd"é\u2028\\\u0001\u009fabcd`),
]

function bytesOf(value: unknown) {
  const packed = encode(value)
  return toPayloadBytes(packed, 0, packed.length) as Payload
}

/** @param room how many bytes the writer has left before it must grow */
function written(head: LineHead, body: Record<string, unknown>, room = 0) {
  const writer = createLineWriter()
  const start = writer.bytes.length - room
  writer.used = start
  writeLine(writer, head, body)
  return takeLines(writer).subarray(start).toString()
}

test('a text in UTF-8 becomes the same payload as its MessagePack does', () => {
  const texts = [...VALUES.filter((value) => typeof value === 'string'), '\u0001'.repeat(2 * LIMITS.payloadBytes)]
  for (const text of texts) assert.equal(textToPayloadBytes(Buffer.from(text)).text, bytesOf(text).text)
})

test('a line has the same bytes with any fields, wherever its buffer has to grow', async () => {
  const text = fc.oneof(fc.string(), fc.string({ unit: 'binary' }))
  const fields = fc.dictionary(text, fc.oneof(text, fc.maxSafeInteger(), fc.jsonValue(), fc.constant(undefined)))
  const time = fc.oneof(fc.maxSafeInteger(), fc.double({ noNaN: true, noDefaultInfinity: true }))
  await fc.assert(
    fc.property(fc.record({ id: text, time, clock: fc.maxSafeNat() }), fields, fc.nat(300), (some, rest, room) => {
      const head = { ...HEAD, ...some }
      const body = { ...rest, payload: bytesOf('é') }
      assert.equal(written(head, body, room), makeLine(head, body))
    }),
    { numRuns: 1000 },
  )
})

test('the line, its length and the job that is read from it are the same', () => {
  for (const value of VALUES) {
    const text = new Payload(escapeJson(JSON.stringify(value)))
    const fields = { user: undefined, channel: 'forró', key: 'a"b', due: 5, meta: { a: [1.5] } }
    const line = makeLine(HEAD, { ...fields, payload: text })
    assert.equal(written(HEAD, { ...fields, payload: bytesOf(value) }), line)
    assert.equal(
      bytesOfJson({ ...fields, payload: bytesOf(value) }),
      Buffer.byteLength(stringify({ ...fields, payload: text })),
    )
    const log = CATALOG.of('publications')
    const item = readItemBytes(Buffer.from(line), log)
    assert.deepEqual(encode(item), encode(readItem(line, log)))
    assert.deepEqual(encode(item.payload), encode(value))
  }
})

test('a payload that is not the last field keeps its place', () => {
  const body = { payload: bytesOf('é'), after: 1 }
  assert.equal(written(HEAD, body), makeLine(HEAD, body))
  assert.match(makeLine(HEAD, body), /"payload":"é","after":1}\n$/)
})

test('each line of a list of jobs has its own fields, also between the lines of other lists and servers', () => {
  const bodies: Record<string, unknown>[] = [
    ...[0, 1, 10].map((index) => ({ channel: 'a', with: 'x', index })),
    { channel: 'a', with: 'x', index: 11, meta: { index: 2 } },
    { channel: 'a', with: 'x', index: 12, meta: { index: 3 } },
    { channel: 'a', with: 'x', index: 13, meta: { a: 1, meta: 2, key: 'k' } },
    { channel: 'a', with: 'x', index: 14 },
    { channel: 'a', with: 'y', index: 0 },
    ...[{ meta: { a: 1 } }, { meta: { a: 2 } }, { key: 'k', meta: {} }].map((rest) => ({ channel: 'a', ...rest })),
    ...[5, 56].map((due) => ({ channel: 'a', due })),
  ]
  const read = bodies.flatMap((body) => {
    const line = Buffer.from(makeLine(HEAD, { ...body, payload: 1 }))
    return [1, 2].map((rank) => readHead(1, rank, line, 0, line.length).fields)
  })
  assert.deepEqual(
    read,
    bodies.flatMap(({ meta: _, ...fields }) => [fields, fields]),
  )
})
