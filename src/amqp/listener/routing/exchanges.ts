/** The exchanges and bindings of one virtual host, in memory. It knows queues only by their names. */

import { LISTENER_LIMITS } from '../limits.ts'
import type { Message } from '../message.ts'
import { askedDelayOf, DELAY_QUEUE } from '../queues/delays.ts'
import { isHidden } from '../queues/role.ts'
import { refuse } from '../wire/refusal.ts'
import { Address, type Binding, EXCHANGE_TYPES, Exchange, type ExchangeSettings, idOf } from './exchange.ts'
import { type End, Orphans } from './orphans.ts'
import type { Destination } from './trie.ts'

/** Indexing all bindings at once could take so long that a standby takes over. */
export const BINDINGS_PER_TICK = 1000

export const BUILT_IN_TYPES: ReadonlyMap<string, string> = new Map([
  ...EXCHANGE_TYPES.map((type) => [`amq.${type}`, type] as const),
  ['amq.match', 'headers'],
])

type AlternateByPolicy = (exchange: string) => string | null
type Totals = { exchanges: number; bindings: number }

export const BUILT_IN: Omit<ExchangeSettings, 'type'> = {
  durable: true,
  auto_delete: false,
  internal: false,
  alternate: null,
}

/** What a change has removed. An auto-delete exchange goes with its last binding, and takes its own bindings along. */
export type Removed = { exchanges: Exchange[]; bindings: Binding[] }

/** What orphans keep from a message. The queues are given by their names. */
export type Withheld = {
  /** The exchanges that it reaches, and in which an orphan matches. */
  sources: string[]
  /** The queues to which only orphans lead. */
  queues: string[]
  /** The queues that get it anyway. */
  served: ReadonlySet<string>
  /** Whether it is delayed anyway, and an orphan leads to a further delayed exchange. */
  isDelayedTwice: boolean
}

/** Gives further destinations for a message in one exchange. */
type Extend = (exchange: Exchange, address: Address, found: ReadonlySet<Destination>) => End[]

function firstOf(bindings: Iterable<Binding>, most: number): Binding[] {
  const first: Binding[] = []
  for (const binding of bindings) if (first.push(binding) === most) break
  return first
}

export class Exchanges {
  /** Called when an orphan resumes, is stopped for good, or is removed. The exchange stands for its alternate one. */
  onOrphanGone = (_: Binding | Exchange): void => {}
  readonly #byName = new Map<string, Exchange>()
  readonly #incoming = { queue: new Map<string, Set<Binding>>(), exchange: new Map<string, Set<Binding>>() }
  readonly #totals: Totals
  readonly #alternateByPolicy: AlternateByPolicy
  readonly #orphans = new Orphans()
  #steps = 0
  #changes = 0

  /** @param totals the counts of all virtual hosts, without their built-in exchanges */
  constructor(totals: Totals = { exchanges: 0, bindings: 0 }, alternateByPolicy: AlternateByPolicy = () => null) {
    this.#totals = totals
    this.#alternateByPolicy = alternateByPolicy
    for (const [name, type] of BUILT_IN_TYPES) this.addBuiltIn(name, type)
  }

  /** The work of all calls of `route`. A step is one exchange, header, lookup, segment of a path, or destination. */
  get steps(): number {
    return this.#steps
  }

  /** It rises whenever an exchange or a binding comes, goes, stops or resumes. */
  get changes(): number {
    return this.#changes
  }

  get all(): Iterable<Exchange> {
    return this.#byName.values()
  }

  /** The default exchange is not among them. */
  get(name: string): Exchange | undefined {
    return this.#byName.get(name)
  }

  bindingsTo({ name }: Exchange): Iterable<Binding> {
    return this.#incoming.exchange.get(name) ?? []
  }

  add(name: string, settings: ExchangeSettings): Exchange {
    if (this.#totals.exchanges >= LISTENER_LIMITS.exchanges)
      refuse('PRECONDITION_FAILED', `Compasso allows at most ${LISTENER_LIMITS.exchanges} exchanges`)
    this.#totals.exchanges++
    return this.#add(name, settings)
  }

  addBuiltIn(name: string, type: string): void {
    this.#add(name, { type, ...BUILT_IN })
  }

  #add(name: string, settings: ExchangeSettings): Exchange {
    const exchange = new Exchange(name, settings, this.#alternateByPolicy(name))
    this.#byName.set(name, exchange)
    this.#changes++
    return exchange
  }

  /** Call this when the policies have changed. */
  reviewPolicy(exchange: Exchange): void {
    const alternate = this.#alternateByPolicy(exchange.name)
    if (alternate !== exchange.policyAlternate) this.#changes++
    exchange.policyAlternate = alternate
  }

  /** The source must exist. @returns false if the binding exists already */
  bind(binding: Binding): boolean {
    const source = this.#byName.get(binding.source)!
    if (source.bindings.has(idOf(binding))) return false
    if (this.#totals.bindings >= LISTENER_LIMITS.bindings)
      refuse('PRECONDITION_FAILED', `Compasso allows at most ${LISTENER_LIMITS.bindings} bindings`)
    source.add(binding)
    const incoming = this.#incoming[binding.to]
    incoming.set(binding.destination, (incoming.get(binding.destination) ?? new Set<Binding>()).add(binding))
    this.#totals.bindings++
    this.#changes++
    return true
  }

  /**
   * Stops or resumes a binding, or the alternate exchange of an exchange. @returns whether that has changed anything
   */
  setStopped(what: Binding | Exchange, isStopped: boolean): boolean {
    const source = what instanceof Exchange ? what : this.#byName.get(what.source)
    if (!source?.setStopped(what, isStopped)) return false
    this.#changes++
    return true
  }

  setOrphan(what: Binding | Exchange, isOrphan: boolean): void {
    const source = what instanceof Exchange ? what : this.#byName.get(what.source)
    if (source !== undefined) this.#setOrphan(source, what, isOrphan)
  }

  #setOrphan(source: Exchange, what: Binding | Exchange, isOrphan: boolean): void {
    if (!this.#orphans.set(source, what, isOrphan)) return
    this.#changes++
    if (!isOrphan) this.onOrphanGone(what)
  }

  get hasOrphans(): boolean {
    return !this.#orphans.isEmpty
  }

  /** @returns null if no orphan matches the message */
  findWithheld(message: Message, keys: readonly string[], from?: readonly string[]): Withheld | null {
    if (this.#orphans.isEmpty) return null
    const sources: string[] = []
    const passed: Message = { ...message, delayedBy: undefined }
    const served = this.route(passed, keys, from, (exchange, ...search) => {
      if (this.#orphans.search(exchange, ...search).length > 0) sources.push(exchange.name)
      return []
    })
    if (sources.length === 0) return null
    const copy: Message = { ...message, delayedBy: undefined }
    const all = this.route(copy, keys, sources, (...search) => this.#orphans.search(...search))
    const isDelayedTwice = copy.delayedBy?.some((name) => passed.delayedBy?.includes(name) === false) === true
    return { sources, queues: [...all].filter((name) => !served.has(name)), served, isDelayedTwice }
  }

  /** With the very object that `bind` has added, it undoes only that call. */
  unbind(binding: Binding): Removed {
    const known = this.#byName.get(binding.source)?.find(binding) ?? []
    return this.#remove([], known.includes(binding) ? [binding] : known)
  }

  /** @param most it removes at most this many of the queue's bindings */
  unbindQueue(name: string, most = Number.POSITIVE_INFINITY): Removed {
    return this.#remove([], firstOf(this.#incoming.queue.get(name) ?? [], most))
  }

  /** @param most if it has this many bindings in one direction, only those go, and the call must be repeated */
  delete(exchange: Exchange, most = Number.POSITIVE_INFINITY): Removed {
    if (this.#byName.get(exchange.name) !== exchange) return this.#remove([], [])
    const parts = [this.bindingsTo(exchange), exchange.bindings.values()].map((all) => firstOf(all, most))
    const part = parts.find(({ length }) => length === most)
    return part === undefined ? this.#remove([exchange], []) : this.#remove([], part)
  }

  #remove(first: readonly Exchange[], firstBindings: readonly Binding[]): Removed {
    const [exchanges, bindings] = [new Set(first), new Set<Binding>()]
    const remove = (binding: Binding): void => {
      const [source, incoming] = [this.#byName.get(binding.source)!, this.#incoming[binding.to]]
      const others = incoming.get(binding.destination)!
      if (others.delete(binding) && others.size === 0) incoming.delete(binding.destination)
      source.remove(binding)
      this.#setOrphan(source, binding, false)
      bindings.add(binding)
      if (source.settings.auto_delete && source.bindings.size === 0) exchanges.add(source)
    }
    for (const binding of firstBindings) remove(binding)
    // The loop also visits the exchanges that are added meanwhile.
    for (const { name, bindings: outgoing } of exchanges)
      for (const binding of new Set([...outgoing.values(), ...(this.#incoming.exchange.get(name) ?? [])]))
        remove(binding)
    for (const { name } of exchanges) this.#byName.delete(name)
    for (const exchange of exchanges) this.#setOrphan(exchange, exchange, false)
    this.#totals.exchanges -= exchanges.size
    this.#totals.bindings -= bindings.size
    this.#changes += exchanges.size + bindings.size
    return { exchanges: [...exchanges], bindings: [...bindings] }
  }

  /**
   * The names of the queues for a message. If the delay queue is among them, the message gets its `delayedBy`.
   * @param keys its routing key, and those of `CC` and `BCC`
   */
  route(message: Message, keys: readonly string[], from?: readonly string[], extend?: Extend): Set<string> {
    let address: Address | undefined
    const queues = new Set<string>()
    const reached = from === undefined ? new Set<string>().add(message.exchange) : new Set(from)
    let delayedBy: string[] | undefined
    for (const name of reached) {
      if (name === '') for (let at = 0; at < keys.length; at++) if (!isHidden(keys[at]!)) queues.add(keys[at]!)
      const exchange = this.#byName.get(name)
      if (exchange === undefined) continue
      if (exchange.settings.delayed && (delayedBy !== undefined || askedDelayOf(message) !== 0)) {
        delayedBy ??= []
        delayedBy.push(name)
        message.delayedBy = delayedBy
        queues.add(DELAY_QUEUE)
        continue
      }
      address ??= new Address(message, keys)
      const { found, steps } = exchange.search(address)
      this.#steps += steps
      if (extend !== undefined)
        for (const end of extend(exchange, address, found)) (end.to === 'queue' ? queues : reached).add(end.name)
      for (const destination of found) (destination.to === 'queue' ? queues : reached).add(destination.name)
      if (found.size === 0 && exchange.alternate !== null) reached.add(exchange.alternate)
    }
    this.#steps += keys.length + (address?.steps ?? 0)
    return queues
  }
}
