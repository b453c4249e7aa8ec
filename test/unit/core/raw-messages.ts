/** Random messages with publications. Most of them could stay bytes, and the others just fail to. */
import * as fc from 'fast-check'
import { LIMITS } from '../../../src/protocol/limits.ts'
import { encode } from '../../../src/protocol/msgpack/codec.ts'

/** Nearly always the first. */
const mostly = <T>(weight: number, usual: fc.Arbitrary<T>, ...others: T[]): fc.Arbitrary<T> =>
  fc.oneof({ weight, arbitrary: usual }, { weight: 1, arbitrary: fc.constantFrom(...others) })

const between = (min: number, max: number): fc.Arbitrary<string> =>
  fc.integer({ min, max }).map((code) => String.fromCodePoint(code))

/** The escaped ranges with their neighbours, and all other characters. */
const character = fc.oneof(
  between(0, 0xa1),
  between(0x20, 0x7e),
  between(0x61b, 0x61d),
  between(0x200d, 0x2010),
  between(0x2027, 0x202f),
  between(0x2065, 0x206a),
  between(0xa0, 0xd7ff),
  between(0xe000, 0x10ffff),
  fc.constantFrom('"', '\\', '\n', '\ufeff', '\ufffd', '\uffff', 'é'),
)

const MOST = LIMITS.messageBytes
const NOT_UTF8 = ['c3', 'c080', 'eda080', 'f4908080', '61616161ff'].map((hex) => Buffer.from(hex, 'hex'))
const short = fc.oneof(fc.string({ unit: character, maxLength: 12 }), fc.string({ unit: character, size: 'medium' }))
const usualText = mostly(
  12,
  short,
  '',
  '\ufeff',
  '\ufeffa',
  `\ufeff${'a'.repeat(600)}`,
  'é'.repeat(128),
  'a'.repeat(31),
)
const longText = mostly(150, usualText, 'a'.repeat(MOST), 'é'.repeat(MOST / 2), '\x01'.repeat(MOST))
const text = mostly<unknown>(120, longText, 'a'.repeat(MOST + 1), 5, null, ...NOT_UTF8)

/** Null stands for a new id. The others are likely to be repeated. */
const usualId = mostly<string | null>(10, fc.constant(null), 'a', 'b', 'c', 'i'.repeat(64), 'samba')
const id = mostly(100, usualId, '', 'é', 'a"b', 'a\\b', 'a\x7f', 'i'.repeat(65))

/** `width` chooses among the headers that can hold a length; 0 is the shortest. */
const width = mostly(3, fc.constant(0), 1, 2, 3)
const rareWidth = mostly(60, fc.constant(0), 1, 2)

const head = fc.record({
  user: mostly<unknown>(40, fc.constantFrom('ana', 'josé', 'jose\u0301', 'a"b\\'), '', 7, 'a\u202e'),
  channel: mostly(12, fc.constantFrom('samba', 'forró', 'forro\u0301'), 'fado', 'SAMBA'),
  more: fc.subarray<[string, unknown]>([
    ['timestamp', 1_700_000_000_000],
    ['token', 'YW5h.1.abc'],
    ['seq', 99],
    ['extra', { message: ['x', 1.5, null] }],
  ]),
  clock: mostly<unknown>(12, fc.constantFrom(undefined, 1, 5, '7'), 5000, 2 ** 33, 2 ** 52, -1),
  twice: mostly(60, fc.constant(false), true),
  order: fc.array(fc.nat(9), { minLength: 9, maxLength: 9 }),
  keyWidth: rareWidth,
  isTurned: mostly(40, fc.constant(false), true),
})

const request = fc.record({ id, text, head: fc.nat(2), idWidth: width, textWidth: width })

export const message = fc.record({
  heads: fc.array(head, { minLength: 1, maxLength: 3 }),
  requests: fc.oneof(
    { weight: 8, arbitrary: fc.array(request, { minLength: 1, maxLength: 5 }) },
    { weight: 1, arbitrary: fc.array(request, { minLength: 15, maxLength: 18 }) },
  ),
  isArray: fc.boolean(),
  arrayWidth: mostly(8, fc.constant(0), 1, 1, 2),
})
export type Message = typeof message extends fc.Arbitrary<infer T> ? T : never

/** @param name makes the new ids of this message differ from those of others */
export function pack({ heads, requests, isArray, arrayWidth }: Message, name: string): Buffer {
  const envelopes = requests.map(({ id, text, head, idWidth, textWidth }, index) => {
    const { user, channel, more, clock, twice, order, keyWidth, isTurned } = heads[head % heads.length]!
    const others = [['user', user], ['channel', channel], ...more, ...(clock === undefined ? [] : [['clock', clock]])]
    const entries = others.map((entry) => Buffer.concat(entry.map((part) => encode(part))))
    entries.push(Buffer.concat([packText('message', keyWidth), packText(text, textWidth)]))
    if (twice) entries.push(Buffer.concat([packText('message', order[8]! % 2), encode('again')]))
    const sorted = [...entries.entries()].sort(([a], [b]) => order[a]! - order[b]!).map(([, entry]) => entry)
    const service = [encode('service'), encode('publish')]
    const named = [encode('id'), packText(id ?? `${name}-${index}`, idWidth)]
    const first = isTurned ? [...named, ...service] : [...service, ...named]
    return Buffer.concat([Buffer.of(0x83), ...first, encode('data'), Buffer.of(0x80 | sorted.length), ...sorted])
  })
  const { length } = envelopes
  if (length === 1 && !isArray) return envelopes[0]!
  const headers = [...(length < 16 ? [[0x90 | length]] : []), [0xdc, 0, length], [0xdd, 0, 0, 0, length]]
  return Buffer.concat([Buffer.from(headers[arrayWidth] ?? headers[0]!), ...envelopes])
}

/** Bytes are packed as a text too. */
function packText(text: unknown, width: number): Uint8Array {
  if (typeof text !== 'string' && !Buffer.isBuffer(text)) return encode(text)
  const bytes = Buffer.from(text)
  const { length } = bytes
  const headers = [
    ...(length < 32 ? [[0xa0 | length]] : []),
    ...(length < 256 ? [[0xd9, length]] : []),
    ...(length < 65_536 ? [[0xda, length >> 8, length & 255]] : []),
    [0xdb, 0, length >> 16, (length >> 8) & 255, length & 255],
  ]
  return Buffer.concat([Buffer.from(headers[width] ?? headers.at(-1)!), bytes])
}
