/** An exchange, with the bindings of which it is the source. */

import { createHash } from 'node:crypto'
import type { BindingEnds, Owned } from '../../../protocol/forwarding.ts'
import { headersOf, type Message } from '../message.ts'
import type { Arguments } from '../wire/methods.ts'
import { Refusal } from '../wire/refusal.ts'
import { type BindingArguments, conditionOf, subsetAutomaton, tokensOf } from './headers.ts'
import { KeyIndex } from './key-index.ts'
import { pathOf, topicAutomaton } from './topic.ts'
import { type Automaton, collect, type Destination, type Search, Trie } from './trie.ts'

export const EXCHANGE_TYPES: readonly string[] = ['direct', 'fanout', 'topic', 'headers']

export type ExchangeSettings = {
  type: string
  durable: boolean
  auto_delete: boolean
  internal: boolean
  /** It gets the messages that no binding matches. */
  alternate: string | null
  /** For `x-delayed-message`. `type` is then its `x-delayed-type`. */
  delayed?: true
  /** Only shown (ignored-arguments.ts). */
  ignored?: Arguments
}

export type Binding = BindingEnds & { key: string } & BindingArguments & Owned

export const idOf = ({ source, to, destination, key, arguments: text, exact }: Binding): string =>
  JSON.stringify([source, to, destination, key, text, ...(typeof exact === 'string' ? [exact] : [])])

/** Only RabbitMQ can compute its own hash of arguments, so clients take it from a list. */
export const hashOf = ({ arguments: text, exact }: BindingArguments): string =>
  text === '{}'
    ? ''
    : createHash('sha256')
        .update(typeof exact === 'string' ? exact : text)
        .digest('base64url')
        .slice(0, 12)

/** RabbitMQ's name for one of the bindings between two ends: the escaped key, and after `~` a hash of any arguments. */
export function propertiesKeyOf(binding: BindingArguments & { key: string }): string {
  const escaped = encodeURIComponent(binding.key)
    .replace(/[!'()*~]/g, (sign) => `%${sign.charCodeAt(0).toString(16).toUpperCase()}`)
    .replaceAll('%20', '+')
  const hash = hashOf(binding)
  return escaped !== '' && hash === '' ? escaped : `${escaped}~${hash}`
}

/** What the bindings look at. Each part is made once, and only if one needs it. */
export class Address {
  readonly keys: readonly string[]
  /** The work of making the parts. */
  steps = 0
  readonly #message: Message
  #topics: Automaton<bigint>[] | undefined
  readonly #tokens: { exact?: Set<string>; loose?: Set<string> } = {}

  constructor(message: Message, keys: readonly string[]) {
    this.#message = message
    this.keys = keys
  }

  get topics(): Automaton<bigint>[] {
    if (this.#topics === undefined) {
      this.#topics = this.keys.map(topicAutomaton)
      for (const { alphabet } of this.#topics) this.steps += alphabet.size
    }
    return this.#topics
  }

  tokens(withLoose: boolean): Set<string> {
    const kind = withLoose ? 'loose' : 'exact'
    if (this.#tokens[kind] === undefined) {
      const headers = headersOf(this.#message)
      this.#tokens[kind] = tokensOf(headers, withLoose)
      this.steps += headers.length
    }
    return this.#tokens[kind]
  }
}

/** Where a binding is indexed: under keys of which any must match exactly, or under a path. @throws {Refusal} */
function indexKeysOf(type: string, binding: Binding): { keys?: string[]; path?: string[] } {
  if (type === 'fanout') return {}
  if (type === 'headers') {
    const { needsAll, tokens } = conditionOf(binding)
    return needsAll ? { path: tokens } : { keys: tokens }
  }
  const path = type === 'topic' ? pathOf(binding.key) : null
  return path === null ? { keys: [binding.key] } : { path }
}

const isLoose = ({ exact, arguments: text }: Binding): boolean => exact === undefined && text !== '{}'

export class Exchange {
  readonly name: string
  readonly settings: ExchangeSettings
  /** By their ids. */
  readonly bindings = new Map<string, Binding>()
  /** Those of its alternate exchange. */
  owners?: Owned['owners']
  /**
   * The bindings that match nothing, because their owners lack the rights. The exchange stands for its alternate one.
   */
  readonly #stopped = new Set<Binding | Exchange>()
  readonly #destinations = new Map<string, Destination>()
  readonly #byKey = new KeyIndex()
  readonly #byPath = new Trie()
  /** It applies unless the exchange has an alternate one of its own. */
  policyAlternate: string | null
  #looseBindings = 0

  constructor(name: string, settings: ExchangeSettings, policyAlternate: string | null) {
    this.policyAlternate = policyAlternate
    this.name = name
    this.settings = settings
  }

  /** The bindings that a client means by this one: the equal one, and a loose one with the same JSON. */
  find(binding: Binding): Binding[] {
    const twin = typeof binding.exact === 'string' && this.bindings.get(idOf({ ...binding, exact: true }))
    const equal = this.bindings.get(idOf(binding))
    return [...(equal ? [equal] : []), ...(twin && isLoose(twin) ? [twin] : [])]
  }

  /** A saved binding may be from a time when the exchange had another type. */
  accepts(binding: Binding): boolean {
    try {
      indexKeysOf(this.settings.type, binding)
      return true
    } catch (error) {
      if (error instanceof Refusal) return false
      throw error
    }
  }

  /** @param binding one that the exchange does not have yet  @throws {Refusal} */
  add(binding: Binding): void {
    this.#index('add', binding)
    this.bindings.set(idOf(binding), binding)
  }

  /** @param binding one of `bindings` */
  remove(binding: Binding): void {
    if (!this.#stopped.delete(binding)) this.#index('remove', binding)
    this.bindings.delete(idOf(binding))
  }

  /** The exchange that now gets the messages that no binding matches. */
  get alternate(): string | null {
    return this.#stopped.has(this) ? null : (this.settings.alternate ?? this.policyAlternate)
  }

  isStopped(binding: Binding): boolean {
    return this.#stopped.has(binding)
  }

  /** @returns whether that has changed anything */
  setStopped(what: Binding | Exchange, isStopped: boolean): boolean {
    if (this.#stopped.has(what) === isStopped) return false
    if (!(what instanceof Exchange)) {
      if (this.bindings.get(idOf(what)) !== what) return false
      this.#index(isStopped ? 'remove' : 'add', what)
    }
    this.#stopped[isStopped ? 'add' : 'delete'](what)
    return true
  }

  search(address: Address): Search {
    const { type } = this.settings
    const search: Search = { found: new Set(), most: this.#destinations.size, steps: 1 }
    if (search.most === 0) return search
    if (type === 'fanout') collect(this.#destinations.values(), search)
    else if (type === 'headers') {
      const tokens = address.tokens(this.#looseBindings > 0)
      this.#byKey.search(tokens, search)
      this.#byPath.search(subsetAutomaton(tokens), search)
    } else {
      this.#byKey.search(address.keys, search)
      if (!this.#byPath.isEmpty) for (const topic of address.topics) this.#byPath.search(topic, search)
    }
    return search
  }

  #index(change: 'add' | 'remove', binding: Binding): void {
    const { keys = [], path } = indexKeysOf(this.settings.type, binding)
    const { to, destination: name } = binding
    const [id, difference] = [`${to} ${name}`, change === 'add' ? 1 : -1]
    const destination = this.#destinations.get(id) ?? { to, name, bindings: 0 }
    for (const key of keys) this.#byKey[change](key, destination)
    if (path !== undefined) this.#byPath[change](path, destination)
    if (isLoose(binding)) this.#looseBindings += difference
    destination.bindings += difference
    if (destination.bindings === 0) this.#destinations.delete(id)
    else this.#destinations.set(id, destination)
  }
}
