/** Makes the inputs for a target. The same seed gives the same inputs. */
import * as fc from 'fast-check'
import { createRandom } from '../sim/random.ts'
import type { Target } from './target.ts'

const EDGE_VALUES: unknown[] = [
  ...[-1, 0, 1, 0.5, 255, 65_536, 2 ** 31, 2 ** 32, 1e15, 2 ** 53 - 1, 2 ** 53, 1e308, Infinity, Number.NaN],
  ...['', ' ', '../x', '\n', '"', '\ud800', '\u202e', '1e999', '9'.repeat(400), '__proto__', 'constructor', 'toString'],
  ...[null, true, [], {}, [null], [[]], { toString: 1 }, JSON.parse('{"__proto__":[]}'), Buffer.of(0xff), new Date(0)],
  JSON.parse('['.repeat(40) + ']'.repeat(40)),
]
const EDGE_BYTES = [...Buffer.from('\0\x01\n"\\{}[]9\x7f\x80\xc1\xc6\xcf\xd7\xdb\xdc\xdd\xdf\xff', 'latin1')]
const ANY_VALUE = fc.anything({ maxDepth: 2, maxKeys: 3, withDate: true, stringUnit: 'binary' })

/** fast-check takes far longer for a value than a decoder does, so each of its values is tried in many places. */
const VALUES_PER_ROUND = 40
const INPUTS_PER_ROUND = 25_000
/** The shares of inputs that are random bytes and that have a value replaced. The rest have mutated bytes. */
const SHARE = { random: 0.02, replaced: 0.5 }
/** The chance of each further mutation of an input. */
const ANOTHER = 0.25
const NOTHING = Buffer.alloc(0)

export async function* inputsFor({ format, samples }: Target, seed: number): AsyncGenerator<Buffer, never> {
  const { between, chance, pick } = createRandom(seed)
  const parsed = samples.map((bytes) => ({ bytes, spans: format.spans(bytes) }))
  const known = parsed.flatMap(({ bytes, spans }) => spans.map((span) => bytes.subarray(...span)))
  const edges = EDGE_VALUES.map(format.encode)
  const noise = (most: number): Buffer => {
    const bytes = Buffer.allocUnsafe(between(0, most))
    for (let at = 0; at < bytes.length; at++) bytes[at] = between(0, 255)
    return bytes
  }
  const mutations: ((bytes: Buffer, at: number) => Buffer)[] = [
    (bytes, at) => withByte(bytes, at, bytes[at]! ^ (1 << between(0, 7))),
    (bytes, at) => withByte(bytes, at, bytes[at]! + between(-4, 4)),
    (bytes, at) => withByte(bytes, at, between(0x20, 0x7e)),
    (bytes, at) => withByte(bytes, at, pick(EDGE_BYTES)),
    (bytes, at) => splice(bytes, at, chance(0.5) ? bytes.length : at + between(1, 8), NOTHING),
    (bytes, at) => splice(bytes, at, at, chance(0.5) ? noise(8) : pick(known)),
  ]
  const mutate = (bytes: Buffer): Buffer => pick(mutations)(bytes, between(0, bytes.length))

  for (;;) {
    const fresh = await fc.sample(ANY_VALUE, { seed: between(0, 2 ** 31 - 1), numRuns: VALUES_PER_ROUND })
    const values = [known, edges, fresh.map(format.encode)]
    for (let count = 0; count < INPUTS_PER_ROUND; count++) {
      const { bytes, spans } = pick(parsed)
      let input: Buffer
      if (chance(SHARE.random)) input = noise(64)
      else if (chance(SHARE.replaced)) {
        const [start, end] = pick(spans)
        input = splice(bytes, start, end, pick(pick(values)))
        // What is before the first change is still in its place.
        const second = pick(spans)
        if (second[1] <= start) input = splice(input, second[0], second[1], pick(pick(values)))
      } else input = mutate(bytes)
      while (chance(ANOTHER)) input = mutate(input)
      yield input
    }
  }
}

function withByte(bytes: Buffer, at: number, byte: number): Buffer {
  const copy = Buffer.allocUnsafe(bytes.length)
  copy.set(bytes)
  copy[at] = byte
  return copy
}

/** Makes no views of `bytes`, which would cost more than the copying. */
function splice(bytes: Buffer, start: number, end: number, piece: Buffer): Buffer {
  const result = Buffer.allocUnsafe(start + piece.length + Math.max(0, bytes.length - end))
  for (let at = 0; at < start; at++) result[at] = bytes[at]!
  result.set(piece, start)
  for (let at = end, to = start + piece.length; at < bytes.length; at++) result[to++] = bytes[at]!
  return result
}
