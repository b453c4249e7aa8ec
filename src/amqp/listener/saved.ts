/** What outlives the listener: durable exchanges, replicated queues, and the bindings among them, as routes. */
import { createHash } from 'node:crypto'
import type { Owned } from '../../protocol/forwarding.ts'
import type { QueueSettings } from './queues/settings.ts'
import { type Binding, type ExchangeSettings, idOf } from './routing/exchange.ts'
import type { Term } from './term.ts'

/**
 * `queue` and `channel` are the native names. With `keepsChannel`, native programs had the channel first. A queue that
 * is `deleted` has left its channel behind, whose messages then ended at the position `last`. The owners of an exchange
 * are those of its alternate exchange, and the owners of a queue are those of its dead letters.
 */
export type Saved =
  | ({ kind: 'exchange'; name: string; settings: ExchangeSettings } & Owned)
  | ({
      kind: 'queue'
      name: string
      settings: QueueSettings
      queue: string
      channel: string
      keepsChannel?: true
    } & Owned)
  | { kind: 'deleted'; name: string; channel: string; last?: number }
  | ({ kind: 'binding' } & Binding)
  /** The publications up to `n` are copied to this exchange. */
  | { kind: 'position'; name: string; n: number }

/** So many removals fit into a request. */
const MOST_REMOVED = 1000

/** A hash, so that the line which removes a route names nothing that may have to be erased. */
function nameOf(saved: Saved): string {
  const kind = saved.kind === 'deleted' ? 'queue' : saved.kind
  const identity = saved.kind === 'binding' ? idOf(saved) : `${kind} ${saved.name}`
  return createHash('sha256').update(identity).digest('base64url').slice(0, 22)
}

/** Changes are written one after the other, in the order of the calls. */
export class SavedRoutes {
  readonly #term: Term
  #last: Promise<unknown> = Promise.resolve()

  constructor(term: Term) {
    this.#term = term
  }

  /** Resolves when the changes so far have their answers. */
  get written(): Promise<unknown> {
    return this.#last
  }

  async read(): Promise<Saved[]> {
    const all: Saved[] = []
    for (let after: unknown = 0; after !== null; ) {
      const { routes, next } = await this.#term.readFresh('routes', { after })
      for (const { value } of routes as { value: Saved }[]) all.push(value)
      after = next
    }
    return all
  }

  /** @param channel the route goes when this channel is erased  @throws {CallError} */
  set(saved: Saved, channel?: string): Promise<unknown> {
    return this.#write({ channel, routes: [{ name: nameOf(saved), value: saved }] })
  }

  async remove(all: readonly Saved[]): Promise<void> {
    const routes = all.map((saved) => ({ name: nameOf(saved) }))
    const writes: Promise<unknown>[] = [this.#last]
    while (routes.length > 0) writes.push(this.#write({ routes: routes.splice(0, MOST_REMOVED) }))
    await Promise.all(writes)
  }

  #write(request: Record<string, unknown>): Promise<unknown> {
    const written = this.#last.then(() => this.#term.write('routes.set', request))
    this.#last = written.catch(() => {})
    return written
  }
}
