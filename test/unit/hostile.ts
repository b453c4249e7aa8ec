/** Things that no process of ours would send: real messages with something else somewhere in them. */
import * as fc from 'fast-check'

const NUMBERS = [-1, 0, 1, 2, 3, 7, 0.5, 1e15 - 1, 1e15, 2 ** 32, 2 ** 51, 2 ** 52, Number.MAX_SAFE_INTEGER, 1e300]
const TEXTS = [
  ...['', '../../x', 'skipped', 'refusals', 'logins', 'x\n', '}\n{', '"', '__proto__', 'x'.repeat(1000)],
  ...['server-2@1', 'server-3@1', 'server-9@9', 'instance-2', 'instance-3'],
]
const OTHERS = [null, undefined, true, Number.NaN, [], {}, [[]], { 'server-2@1': 1e12 }, Buffer.from('{}\n')]

type Mutation = { path: readonly number[]; number: number; text: string; other: unknown }
export type Spoilt = { which: number; to: number; mutations: readonly Mutation[] }

const mutation: fc.Arbitrary<Mutation> = fc.record({
  /** At each level which of the fields; where it ends there will be something of another type. */
  path: fc.array(fc.nat(50), { minLength: 1, maxLength: 8, size: 'max' }),
  number: fc.constantFrom(...NUMBERS),
  text: fc.constantFrom(...TEXTS),
  other: fc.oneof(fc.constantFrom(...OTHERS), fc.jsonValue()),
})

/** Some of the messages that there are, each with one or two things changed, to servers 1 to 4. */
export const spoilt: fc.Arbitrary<Spoilt[]> = fc.array(
  fc.record({
    which: fc.nat(),
    to: fc.integer({ min: 1, max: 4 }),
    mutations: fc.array(mutation, { minLength: 1, maxLength: 2 }),
  }),
  { minLength: 20, maxLength: 40 },
)

export const spoil = (value: unknown, { mutations }: Spoilt): unknown =>
  mutations.reduce((before, one) => put(before, one.path, one), value)

/** Puts something else somewhere into a value: mostly of the same type, so that it gets past the first look. */
function put(value: unknown, [at, ...deeper]: readonly number[], by: Mutation): unknown {
  if (at === undefined) return by.other
  if (typeof value === 'number') return by.number
  if (typeof value === 'string') return by.text
  if (typeof value !== 'object' || value === null) return by.other
  if (value instanceof Uint8Array) {
    const text = Buffer.from(value).toString('latin1')
    const start = (at * 31) % (text.length + 1)
    return Buffer.from(text.slice(0, start) + by.text + text.slice(start + by.text.length), 'latin1')
  }
  const keys = Object.keys(value)
  const key = keys[at % Math.max(1, keys.length)] ?? 'x'
  const copy = (Array.isArray(value) ? [...value] : { ...value }) as Record<string, unknown>
  copy[key] = put(copy[key], deeper, by)
  return copy
}
