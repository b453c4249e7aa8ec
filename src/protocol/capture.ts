/**
 * Takes over a value from a program. The copy encodes to what the value means now, whatever the program does to it
 * afterwards. What could not arrive unchanged is refused.
 *
 * The error names the path of such a value, which may be a `Set`, an `Error`, a `Promise`, a `Float32Array`, an
 * invalid `Date`, a cycle, half of a surrogate pair, or an object whose data is in `#private` fields and that has no
 * `toJSON`. Only a payload may have an integer beyond 2^53, or a key that is not text.
 */
import types from 'node:util/types'
import type { Data } from './envelope.ts'
import { quote } from './errors.ts'
import { isPayloadOfAnyCopy, Payload } from './payload/payload.ts'

/**
 * Copies a payload, or a value with payloads in it, for `encodeExactly`. `toJSON` is applied, and getters are read once.
 * @param name what an error calls the value; without it, a path begins with the value's own field
 * @throws {TypeError} with the path and the kind of a part that cannot arrive unchanged
 */
export const capture = (value: unknown, name = ''): unknown => captureAs(value, name, 'payload')

/**
 * As `capture`, for a value that is no payload. Its reader would round an integer beyond 2^53, and turn every key into
 * text, so these are refused too.
 */
export const capturePlain = (value: unknown, name = ''): unknown => captureAs(value, name, 'plain')

/** As `capturePlain`, for the reply of an RPC worker, whose callers read all digits of an integer. */
export const captureReply = (value: unknown): unknown => captureAs(value, 'reply', 'reply')

/** As `capturePlain`, for what a plug-in returns. Its events are JSON, which keeps half of a surrogate pair too. */
export const captureOfPlugin = (value: unknown, name: string): unknown => captureAs(value, name, 'plug-in')

type Use = 'payload' | 'reply' | 'plain' | 'plug-in'

/** Far beyond what the protocol allows, and within the encoder's limit. It ends a cycle. */
const MAX_DEPTH = 64
const TOO_DEEP = 'is nested too deeply'
const NOT_UNICODE = 'is not well-formed Unicode: it has half of a surrogate pair'

/** A refusal on its way up. It collects its path there, so that a good value pays nothing for one. */
class Unfit {
  readonly why: string
  readonly steps: { holder: object; key: unknown }[] = []

  constructor(why: string) {
    this.why = why
  }
}

function captureAs(value: unknown, name: string, use: Use): unknown {
  try {
    return copy(value, 0, use)
  } catch (thrown) {
    const { why, steps } = asUnfit(thrown)
    const again = steps.findIndex(({ holder }, at) => steps.findIndex((step) => step.holder === holder) < at)
    const shown = steps.slice(0, again >= 0 ? again : why === TOO_DEEP ? 3 : undefined)
    const path = (name + shown.map(({ key }) => stepTo(key)).join('')).replace(/^\./, '')
    throw new TypeError(`${path || 'the value'} ${again >= 0 ? 'contains itself, which is a cycle' : why}`)
  }
}

const stepTo = (key: unknown): string =>
  typeof key === 'string' && /^[\w$]{1,40}$/.test(key) ? `.${key}` : `[${quote(key)}]`

/** A getter or a `toJSON` may throw anything. */
const asUnfit = (thrown: unknown): Unfit =>
  thrown instanceof Unfit
    ? thrown
    : new Unfit(`cannot be read: ${types.isNativeError(thrown) ? thrown.message : quote(thrown)}`)

function inside(holder: object, key: unknown, thrown: unknown): Unfit {
  const unfit = asUnfit(thrown)
  unfit.steps.unshift({ holder, key })
  return unfit
}

const withArticle = (kind: string): string => `${/^[AEIO]/.test(kind) ? 'an' : 'a'} ${kind}`
const noValueFor = (kind: string, advice = ''): Unfit =>
  new Unfit(`cannot be sent: MessagePack has no value for ${withArticle(kind)}${advice}`)

function copy(value: unknown, depth: number, use: Use): unknown {
  if (typeof value === 'string') {
    if (value.isWellFormed() || use === 'plug-in') return value
    throw new Unfit(NOT_UNICODE)
  }
  if (typeof value === 'number' || typeof value === 'boolean' || value === undefined || value === null) return value
  if (typeof value === 'bigint') return copyBigInt(value, use)
  if (typeof value !== 'object') throw noValueFor(typeof value)
  if (depth > MAX_DEPTH) throw new Unfit(TOO_DEEP)
  const { toJSON } = value as Data
  if (typeof toJSON === 'function') {
    if (value instanceof Payload) return value
    if (isPayloadOfAnyCopy(value)) return new Payload(value.text)
    const meant = ArrayBuffer.isView(value) || types.isDate(value) ? value : toJSON.call(value)
    if (meant !== value) return copy(withoutMethod(meant, toJSON), depth + 1, use)
  }
  if (Array.isArray(value)) return copyList(value, depth + 1, use)
  if (Object.getPrototypeOf(value) === Object.prototype) return copyFields(value, depth + 1, use)
  return copyInstance(value, depth + 1, use)
}

/** A `toJSON` that returns `{ ...this }` may return itself with the fields, and must not be applied again. */
const withoutMethod = (meant: unknown, toJSON: unknown): unknown =>
  Object(meant).toJSON === toJSON ? { ...Object(meant), toJSON: undefined } : meant

function copyBigInt(value: bigint, use: Use): bigint | number {
  if (Number.isSafeInteger(Number(value))) return Number(value)
  if (use === 'plain' || use === 'plug-in')
    throw new Unfit('is an integer beyond 2^53, which only a payload keeps exact; send it as text')
  if (value < -(2n ** 63n) || value >= 2n ** 64n) throw new Unfit('is an integer that does not fit into 64 bits')
  return value
}

function copyList(list: readonly unknown[], depth: number, use: Use): unknown[] {
  // `push` would reserve 17 places even for one item.
  const items = new Array<unknown>(list.length)
  let i = 0
  try {
    for (; i < items.length; i++) items[i] = copy(list[i], depth, use)
  } catch (thrown) {
    throw inside(list, i, thrown)
  }
  return items
}

/** The spread is V8's fastest copy, and keeps a field that is named `__proto__`. */
function copyFields(holder: object, depth: number, use: Use): Data {
  const fields: Data = { ...holder }
  for (const key in fields) {
    // biome-ignore lint/suspicious/noPrototypeBuiltins: inside `for … in`, only this form of the check costs nothing
    if (!Object.prototype.hasOwnProperty.call(fields, key)) continue
    try {
      if (!key.isWellFormed() && use !== 'plug-in') throw new Unfit(`has a key that ${NOT_UNICODE}`)
      const value = fields[key]
      const copied = copy(value, depth, use)
      if (copied !== value) fields[key] = copied
    } catch (thrown) {
      throw inside(holder, key, thrown)
    }
  }
  return fields
}

function copyMap(map: ReadonlyMap<unknown, unknown>, depth: number, use: Use): unknown {
  const entries = new Map<unknown, unknown>()
  for (const [key, value] of map) {
    try {
      if (use !== 'payload' && typeof key !== 'string')
        throw new Unfit('has a key that is not text, which only a Map in a payload may have')
      entries.set(copy(key, depth, use), copy(value, depth, use))
    } catch (thrown) {
      throw inside(map, key, thrown)
    }
  }
  if (entries.size < map.size) throw new Unfit('is a Map with two keys that would arrive as one')
  return use === 'payload' ? entries : Object.fromEntries(entries)
}

const BYTES = new Set(['Uint8Array', 'Uint8ClampedArray', 'DataView'])
const ADVICE: Readonly<Record<string, string>> = { Promise: '; await it', Set: '; send [...set]' }

/** Nothing here asks `instanceof`, which fails for the values of another realm, as under Jest. */
function copyInstance(value: object, depth: number, use: Use): unknown {
  const kind = Object.prototype.toString.call(value).slice('[object '.length, -1)
  if (ArrayBuffer.isView(value)) {
    // JSON writes a Buffer and a Uint8Array differently, and `apply` gets that form.
    if (use === 'plug-in' && kind === 'Uint8Array' && !Buffer.isBuffer(value)) return (value as Uint8Array).slice()
    if (BYTES.has(kind)) return Buffer.from(new Uint8Array(value.buffer, value.byteOffset, value.byteLength))
    throw noValueFor(kind, '; send its numbers as an array, or its bytes as a Uint8Array')
  }
  if (kind === 'Object') {
    if (!hidesState(value)) return copyFields(value, depth, use)
    const name = withArticle(value.constructor?.name || 'Object')
    throw new Unfit(`is ${name} whose private or inherited fields would be lost; give it a toJSON`)
  }
  if (types.isDate(value)) {
    if (Number.isNaN(value.getTime())) throw new Unfit('is an invalid Date')
    return new Date(value.getTime())
  }
  if (types.isMap(value)) return copyMap(value as Map<unknown, unknown>, depth, use)
  if (types.isAnyArrayBuffer(value)) return Buffer.from(new Uint8Array(value))
  if (types.isBoxedPrimitive(value)) return copy(value.valueOf(), depth, use)
  throw noValueFor(kind, ADVICE[kind])
}

/**
 * Whether an object's value lies outside its own public fields. Beside such fields, a getter counts as derived unless
 * it shows a private field, and a private field that nothing shows is meant to stay behind.
 */
function hidesState(value: object): boolean {
  const { showsPrivateFields, hasValues } = traitsOf(Object.getPrototypeOf(value))
  if (showsPrivateFields) return true
  return Object.keys(value).length === 0 && (hasValues || Reflect.ownKeys(value).length > 0)
}

/** `hasValues`: a prototype has getters or data, or its methods read private fields or look their object up. */
type Traits = { showsPrivateFields: boolean; hasValues: boolean }

const NO_TRAITS: Traits = { showsPrivateFields: false, hasValues: false }
const knownTraits = new WeakMap<object, Traits>()
/**
 * Only the source of a class shows its private fields. A name that is called is a private method. For older targets,
 * TypeScript, Babel and esbuild read such a field with a helper.
 */
const PRIVATE_FIELD = /\bthis\.#[\w$]+(?![\w$(])|_(?:classPrivateField|private)Get\w*\)?\((?:\w+, ?)?this\b/
/** A class can also keep its state in a WeakMap. */
const LOOKS_ITSELF_UP = /\.get\(this\)/

const sourceOf = (code: unknown): string => (typeof code === 'function' ? Function.prototype.toString.call(code) : '')

/** Whether a getter, or a method without parameters, may hand out a private field, also through a private method. */
function showsPrivateField(prototype: object, key: string | symbol): boolean {
  const { get, value: member = get } = Object.getOwnPropertyDescriptor(prototype, key)!
  const source = key === 'constructor' ? '' : sourceOf(member)
  const usesOne = PRIVATE_FIELD.test(source) || source.includes('this.#')
  return usesOne && member.length === 0 && /\b(?:return|yield)\b(?! *[;}\n])/.test(source)
}

function traitsOf(prototype: object | null): Traits {
  if (prototype === null) return NO_TRAITS
  const known = knownTraits.get(prototype)
  if (known !== undefined) return known
  const inherited = traitsOf(Object.getPrototypeOf(prototype))
  const members = Object.entries(Object.getOwnPropertyDescriptors(prototype)).filter(([key]) => key !== '__proto__')
  const { constructor: maker } = prototype
  const source = sourceOf(maker)
  const hasPrivateFields = PRIVATE_FIELD.test(source)
  const traits = {
    showsPrivateFields:
      inherited.showsPrivateFields ||
      (hasPrivateFields && Reflect.ownKeys(prototype).some((key) => showsPrivateField(prototype, key))),
    hasValues:
      inherited.hasValues ||
      hasPrivateFields ||
      LOOKS_ITSELF_UP.test(source) ||
      members.some(([, { value }]) => typeof value !== 'function'),
  }
  knownTraits.set(prototype, traits)
  return traits
}
