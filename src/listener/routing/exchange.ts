/** An exchange, with the bindings of which it is the source. */
import { isDeepStrictEqual } from 'node:util'
import { isDeeper } from '../../protocol/envelope.ts'
import { LISTENER_LIMITS } from '../limits.ts'
import type { Message } from '../message.ts'
import type { Arguments } from '../wire/methods.ts'
import { refuse } from '../wire/refusal.ts'
import { plainOf } from '../wire/tables.ts'
import { matchesTopic, wordsOf } from './topic.ts'

export const EXCHANGE_TYPES: readonly string[] = ['direct', 'fanout', 'topic', 'headers']

export type ExchangeSettings = {
  type: string
  durable: boolean
  auto_delete: boolean
  internal: boolean
  /** It gets the messages that no binding matches. */
  alternate: string | null
}

/** `arguments` is JSON, in the form that `argumentsOf` gives. */
export type Binding = { source: string; to: 'queue' | 'exchange'; destination: string; key: string; arguments: string }

export const idOf = ({ source, to, destination, key, arguments: text }: Binding): string =>
  JSON.stringify([source, to, destination, key, text])

/** The same arguments in any order give the same text. Values take the form that `plainOf` gives those of headers. */
export function argumentsOf(given: Arguments): string {
  const { bytes, depth } = LISTENER_LIMITS.bindingArguments
  const tooLarge = `the arguments of a binding may have ${bytes} bytes as JSON, and be nested ${depth} deep`
  if (isDeeper(given, depth)) refuse('PRECONDITION_FAILED', tooLarge)
  const plain = (_: string, value: Arguments | null): unknown => {
    if (value?.type === 'Buffer') return Buffer.from(value.data as number[]).toString('base64')
    const { places, digits } = (value?.value ?? {}) as Record<string, number>
    return value?.['!'] === 'decimal' ? digits! / 10 ** places! : value?.['!'] === 'timestamp' ? value.value : value
  }
  const text = JSON.stringify(Object.fromEntries(Object.entries(given).sort(([a], [b]) => (a < b ? -1 : 1))), plain)
  return Buffer.byteLength(text) > bytes ? refuse('PRECONDITION_FAILED', tooLarge) : text
}

/** What the bindings look at. Each part is made once, and only if one needs it. */
export class Address {
  readonly keys: readonly string[]
  readonly #message: Message
  #words: string[][] | undefined
  #headers: Arguments | undefined

  constructor(message: Message, keys: readonly string[]) {
    this.#message = message
    this.keys = keys
  }

  get words(): string[][] {
    this.#words ??= this.keys.map(wordsOf)
    return this.#words
  }

  get headers(): Arguments {
    this.#headers ??= plainOf({ type: 'F', bytes: this.#message.properties.headers ?? Buffer.alloc(0) }) as Arguments
    return this.#headers
  }
}

type Matcher = (address: Address) => boolean

/** @returns null if the binding matches exactly its key  @throws {Refusal} */
function matcherOf(type: string, binding: Binding): Matcher | null {
  if (type === 'fanout') return () => true
  if (type === 'headers') return headersMatcher(JSON.parse(binding.arguments))
  const pattern = wordsOf(binding.key)
  if (type === 'direct' || !(pattern.includes('*') || pattern.includes('#'))) return null
  return ({ words }) => words.some((one) => matchesTopic(pattern, one))
}

function headersMatcher({ 'x-match': how = 'all', ...wanted }: Arguments): Matcher {
  const [, quantifier, withX] = /^(all|any)(-with-x)?$/.exec(typeof how === 'string' ? how : '') ?? []
  if (quantifier === undefined) refuse('PRECONDITION_FAILED', 'x-match must be all, any, all-with-x or any-with-x')
  const entries = Object.entries(wanted).filter(([name]) => withX !== undefined || !name.startsWith('x-'))
  return ({ headers }) =>
    // A value of void asks only for the header.
    entries[quantifier === 'all' ? 'every' : 'some'](
      ([name, value]) => Object.hasOwn(headers, name) && (value === null || isDeepStrictEqual(headers[name], value)),
    )
}

export class Exchange {
  readonly name: string
  readonly settings: ExchangeSettings
  /** By their ids. */
  readonly bindings = new Map<string, Binding>()
  readonly #byKey = new Map<string, Set<Binding>>()
  readonly #matchers = new Map<Binding, Matcher>()

  constructor(name: string, settings: ExchangeSettings) {
    this.name = name
    this.settings = settings
  }

  /** @param binding one that the exchange does not have yet  @throws {Refusal} */
  add(binding: Binding): void {
    const matcher = matcherOf(this.settings.type, binding)
    this.bindings.set(idOf(binding), binding)
    if (matcher !== null) this.#matchers.set(binding, matcher)
    else this.#byKey.set(binding.key, (this.#byKey.get(binding.key) ?? new Set<Binding>()).add(binding))
  }

  /** @param binding one of `bindings` */
  remove(binding: Binding): void {
    this.bindings.delete(idOf(binding))
    this.#matchers.delete(binding)
    const ofKey = this.#byKey.get(binding.key)
    if (ofKey?.delete(binding) && ofKey.size === 0) this.#byKey.delete(binding.key)
  }

  matching(address: Address): Binding[] {
    const found = [...new Set(address.keys)].flatMap((key) => [...(this.#byKey.get(key) ?? [])])
    for (const [binding, matches] of this.#matchers) if (matches(address)) found.push(binding)
    return found
  }
}
