/**
 * What a headers exchange compares. A name and a value make a *token*. A binding asks for all or any of its tokens, and
 * a message has a set of them.
 *
 * Text matches bytes with the same content, and integers, floats and timestamps match by their exact value. Other
 * values need the same type and content.
 */
import { isUtf8 } from 'node:buffer'
import { createHash } from 'node:crypto'
import { isDeeper, isMap } from '../../../protocol/envelope.ts'
import { LISTENER_LIMITS } from '../limits.ts'
import { fieldOf } from '../wire/from-json.ts'
import type { Arguments } from '../wire/methods.ts'
import { refuse } from '../wire/refusal.ts'
import { type Field, readTable, type Table } from '../wire/tables.ts'
import { plainOf } from '../wire/to-json.ts'
import type { Automaton } from './trie.ts'

export type BindingArguments = {
  /** JSON, in the form that `argumentsOf` gives. It rounds long integers, and has bytes as Base64. */
  arguments: string
  /**
   * True if that JSON has lost nothing, and otherwise the pairs as JSON. A binding without it has no arguments, or was
   * saved by a release that kept only the JSON. It is *loose*: it matches the headers that give the same JSON.
   */
  exact?: true | string
}

/** A name in Latin-1, and the canonical form of its value. */
type Pair = [name: string, value: string]

/** In a binding, a value of void asks only for the header. */
const VOID = 'V'
/** Pairs are at most this many times as long as the JSON, unless names are repeated. */
const GROWTH = 5
const { bytes: MOST_BYTES, depth: MOST_DEPTH } = LISTENER_LIMITS.bindingArguments
const TOO_LARGE = `the arguments of a binding may have ${MOST_BYTES} bytes as JSON, and be nested ${MOST_DEPTH} deep`

const byName = ([a]: [string, unknown], [b]: [string, unknown]): number => (a < b ? -1 : Number(a > b))
const sorted = (map: Arguments): Arguments => Object.fromEntries(Object.entries(map).sort(byName))

/**
 * The same arguments in any order give the same text. The names of saved routes depend on it, so it must not change.
 */
function argumentsOf(given: Arguments): string {
  if (isDeeper(given, MOST_DEPTH)) refuse('PRECONDITION_FAILED', TOO_LARGE)
  const plain = (_: string, value: Arguments | null): unknown => {
    if (value?.type === 'Buffer' && (Array.isArray(value.data) || typeof value.data === 'string'))
      return Buffer.from(value.data).toString('base64')
    const { places, digits } = (value?.value ?? {}) as Record<string, number>
    return value?.['!'] === 'decimal' ? digits! / 10 ** places! : value?.['!'] === 'timestamp' ? value.value : value
  }
  const text = JSON.stringify(sorted(given), plain)
  return Buffer.byteLength(text) > MOST_BYTES ? refuse('PRECONDITION_FAILED', TOO_LARGE) : text
}

/** Values that RabbitMQ takes for equal have the same form. Inside a list or a table, types and order count too. */
function canonical(field: Field): string {
  const { type, bytes } = field
  if (type === 'V') return VOID
  if (type === 't') return `t${plainOf(field)}`
  if (type === 'D') return `D${bytes.toString('hex')}`
  if ('Sx'.includes(type)) return isUtf8(bytes) ? `S${bytes}` : `x${bytes.toString('base64')}`
  if ('AF'.includes(type)) return type + createHash('sha256').update(bytes).digest('base64').slice(0, 22)
  if ('lLT'.includes(type)) return `n${type === 'T' ? bytes.readBigUInt64BE() : bytes.readBigInt64BE()}`
  const number = Number(plainOf(field))
  return `n${Number.isInteger(number) && Math.abs(number) < 2 ** 64 ? BigInt(number) : number}`
}

const pairsIn = (table: Buffer): Pair[] =>
  readTable(table)
    .map(([name, field]): Pair => [name, canonical(field)])
    .sort(byName)

/** The pairs that JSON stands for. A new term loads all bindings in one tick, so the usual values take no buffers. */
function pairsOf(plain: unknown): Pair[] {
  const pairs = Object.entries(isMap(plain) ? plain : {}).map(
    ([name, value]): Pair => [
      /^[ -~]*$/.test(name) ? name : Buffer.from(name).toString('latin1'),
      typeof value === 'string' ? `S${value}` : Number.isSafeInteger(value) ? `n${value}` : canonical(fieldOf(value)),
    ],
  )
  return pairs.sort(byName)
}

/** @param table the bytes of `given`  @throws {Refusal} */
export function readBindingArguments(given: Arguments, table: Buffer): BindingArguments {
  const text = argumentsOf(given)
  if (table.length === 0) return { arguments: text }
  const pairs = JSON.stringify(pairsIn(table))
  if (Buffer.byteLength(pairs) > GROWTH * MOST_BYTES) refuse('PRECONDITION_FAILED', TOO_LARGE)
  return { arguments: text, exact: pairs === JSON.stringify(pairsOf(JSON.parse(text))) || pairs }
}

/** The JSON for people, in which a long integer has all its digits, unless it is inside a list or a table. */
export function shownArguments({ arguments: text, exact }: BindingArguments): string {
  if (typeof exact !== 'string') return text
  const values = new Map<string, string>(JSON.parse(exact))
  const members = Object.entries(JSON.parse(text)).map(([name, value]) => {
    const digits = /^n(-?\d+)$/.exec(values.get(Buffer.from(name).toString('latin1')) ?? '')?.[1]
    return `${JSON.stringify(name)}:${digits ?? JSON.stringify(value)}`
  })
  return `{${members.join()}}`
}

/** A token has no dot, so it can be a segment of a path. */
function tokenOf(name: string, value: string): string {
  const text = JSON.stringify([name, value])
  return text.includes('.') ? text.split('.').join('\\u002e') : text
}

const inOrder = (_: string, value: unknown): unknown => (isMap(value) ? sorted(value) : value)
const loose = (plain: unknown): string => `~${JSON.stringify(plain, typeof plain === 'object' ? inOrder : undefined)}`

/** @returns the tokens in the order of their names  @throws {Refusal} */
export function conditionOf({ arguments: text, exact }: BindingArguments): { needsAll: boolean; tokens: string[] } {
  const wanted: Arguments = JSON.parse(text)
  const { 'x-match': how = 'all' } = wanted
  const [, quantifier, withX] = /^(all|any)(-with-x)?$/.exec(typeof how === 'string' ? how : '') ?? []
  if (quantifier === undefined) refuse('PRECONDITION_FAILED', 'x-match must be all, any, all-with-x or any-with-x')
  let pairs: Pair[]
  if (exact === undefined) pairs = Object.entries(wanted).map(([name, value]) => [name, loose(value)])
  else pairs = exact === true ? pairsOf(wanted) : JSON.parse(exact)
  const counted = pairs.filter(([name]) => (withX === undefined ? !name.startsWith('x-') : name !== 'x-match'))
  return { needsAll: quantifier === 'all', tokens: counted.map((pair) => tokenOf(...pair)) }
}

/** @param withLoose whether to add the tokens that loose bindings ask for */
export function tokensOf(headers: Table, withLoose: boolean): Set<string> {
  const tokens = new Set<string>()
  for (const [name, field] of headers) {
    tokens.add(tokenOf(name, VOID)).add(tokenOf(name, canonical(field)))
    if (!withLoose) continue
    const values = [null, plainOf(field), ...(field.type === 'x' && isUtf8(field.bytes) ? [`${field.bytes}`] : [])]
    for (const value of values) tokens.add(tokenOf(Buffer.from(name, 'latin1').toString(), loose(value)))
  }
  return tokens
}

/** Accepts the paths that have only these tokens. */
export const subsetAutomaton = (tokens: ReadonlySet<string>): Automaton<true> => ({
  alphabet: tokens,
  start: true,
  next: (_, token) => tokens.has(token) || null,
  accepts: () => true,
})
