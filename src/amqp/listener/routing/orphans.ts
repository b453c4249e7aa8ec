/**
 * D11: an *orphan* is a stopped binding or alternate exchange with a lost owner. That key may have been removed, so no
 * message may pass. It may also have been in use, so copies wait (lost-keys/copies.ts).
 */
import { type Address, type Binding, Exchange, idOf } from './exchange.ts'
import type { Destination } from './trie.ts'

export type End = Pick<Destination, 'to' | 'name'>

export class Orphans {
  /** For each source, an exchange that has only its orphans. */
  readonly #bindings = new Map<Exchange, Exchange>()
  readonly #alternates = new Set<Exchange>()

  get isEmpty(): boolean {
    return this.#bindings.size + this.#alternates.size === 0
  }

  /** @param what the source stands for its alternate exchange  @returns whether that has changed anything */
  set(source: Exchange, what: Binding | Exchange, isOrphan: boolean): boolean {
    if (what instanceof Exchange) {
      const was = this.#alternates.delete(what)
      if (isOrphan) this.#alternates.add(what)
      return was !== isOrphan
    }
    const known = this.#bindings.get(source)
    if ((known?.bindings.get(idOf(what)) === what) === isOrphan) return false
    if (isOrphan && source.bindings.get(idOf(what)) !== what) return false
    const index = known ?? new Exchange(source.name, source.settings, null)
    index[isOrphan ? 'add' : 'remove'](what)
    if (index.bindings.size === 0) this.#bindings.delete(source)
    else this.#bindings.set(source, index)
    return true
  }

  /** Where the orphans of a source would pass a message, besides the destinations that the source has found. */
  search(source: Exchange, address: Address, found: ReadonlySet<Destination>): End[] {
    const hasAlternate = found.size === 0 && this.#alternates.has(source)
    const alternate: End[] = hasAlternate ? [{ to: 'exchange', name: source.settings.alternate! }] : []
    const wanted = this.#bindings.get(source)?.search(address).found
    if (!wanted?.size) return alternate
    const reached = new Set([...found].map(({ to, name }) => `${to} ${name}`))
    return [...alternate, ...[...wanted].filter(({ to, name }) => !reached.has(`${to} ${name}`))]
  }
}
