/**
 * D11: an *orphan* is a stopped binding or alternate exchange with a lost owner. That key may have been removed, so no
 * message may pass. It may also have been in use, so none may be dropped.
 */
import { type Address, type Binding, Exchange, idOf } from './exchange.ts'
import type { Destination } from './trie.ts'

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

  /** Whether an orphan would pass a message on to more than the destinations that its source has found. */
  matches(source: Exchange, address: Address, found: ReadonlySet<Destination>): boolean {
    if (found.size === 0 && this.#alternates.has(source)) return true
    const wanted = this.#bindings.get(source)?.search(address).found
    if (!wanted?.size) return false
    const reached = new Set([...found].map(({ to, name }) => `${to} ${name}`))
    return [...wanted].some(({ to, name }) => !reached.has(`${to} ${name}`))
  }
}
