/** What outlives the listener: replicated queues, and the exchanges and bindings of routing/lasting.ts, as routes. */
import { createHash } from 'node:crypto'
import type { Data } from '../../protocol/envelope.ts'
import type { Owned } from '../../protocol/forwarding.ts'
import type { Ignored } from './ignored-arguments.ts'
import { NO_LIMIT, type QueueSettings } from './queues/settings.ts'
import { type Binding, type ExchangeSettings, idOf } from './routing/exchange.ts'
import type { Term } from './term.ts'

/**
 * `queue` and `channel` are the native names. With `keepsChannel`, native programs had the channel first. A queue that
 * is `deleted` has left its channel behind, whose messages then ended at the position `last`. The owners of an exchange
 * are those of its alternate exchange, and the owners of a queue are those of its dead letters. `policyAccepted`
 * closes an open choice of policy (D32).
 */
type Route =
  | ({ kind: 'exchange'; name: string; settings: ExchangeSettings } & Owned)
  | ({
      kind: 'queue'
      name: string
      settings: QueueSettings
      queue: string
      channel: string
      keepsChannel?: true
      policyAccepted?: true
    } & Owned)
  | { kind: 'deleted'; name: string; channel: string; last?: number }
  | ({ kind: 'binding' } & Binding)
  /** The publications up to `n` are copied to this exchange. */
  | { kind: 'position'; name: string; n: number }

/** This virtual host always exists, and shares its names with native programs. */
export const ROOT = '/'

/** `vhost` is missing for `/`. */
export type VhostField = { vhost?: string }
export type Saved = Route & VhostField

/** The routes of other virtual hosts than `/` are wrapped. */
type Stored = StoredRoute | { kind: 'vhost'; vhost: string; route: StoredRoute }
/** `unlimited` stands for the delivery limit -1. An exchange has `ignored` beside its settings. */
type StoredRoute = Route & { unlimited?: true } & Ignored

function storeRoute(route: Route): StoredRoute {
  if (route.kind === 'exchange') {
    const { ignored, ...settings } = route.settings
    return { ...route, settings, ...(ignored && { ignored }) }
  }
  if (route.kind !== 'queue') return route
  const { 'x-delivery-limit': limit, ...others } = route.settings.arguments
  return limit === NO_LIMIT ? { ...route, settings: { ...route.settings, arguments: others }, unlimited: true } : route
}

function restoreRoute(stored: StoredRoute): Route {
  if (stored.kind === 'exchange' && stored.ignored) {
    const { ignored, ...route } = stored
    return { ...route, settings: { ...route.settings, ignored } }
  }
  if (stored.kind !== 'queue' || !stored.unlimited) return stored
  const { unlimited: _, settings, ...route } = stored
  return { ...route, settings: { ...settings, arguments: { ...settings.arguments, 'x-delivery-limit': NO_LIMIT } } }
}

const wrap = ({ vhost, ...route }: Saved): Stored =>
  vhost === undefined ? storeRoute(route) : { kind: 'vhost', vhost, route: storeRoute(route) }
const unwrap = (stored: Stored): Saved =>
  stored.kind === 'vhost' ? { ...restoreRoute(stored.route), vhost: stored.vhost } : restoreRoute(stored)

/** Unique among all virtual hosts, because no name has a line feed. */
export const fullName = ({ vhost, name }: VhostField & { name: string }): string =>
  vhost === undefined ? name : `${vhost}\n${name}`

export async function readRoutes(readPage: (after: unknown) => Promise<Data>): Promise<Saved[]> {
  const all: Saved[] = []
  for (let after: unknown = 0; after !== null;) {
    const { routes, next } = await readPage(after)
    for (const { value } of routes as { value: Stored }[]) all.push(unwrap(value))
    after = next
  }
  return all
}

/** The number of removals that fit into a request. */
const MOST_REMOVED = 1000

/** A hash, so that the line which removes a route names nothing that may have to be erased. */
function nameOf(saved: Saved): string {
  const kind = saved.kind === 'deleted' ? 'queue' : saved.kind
  const identity = saved.kind === 'binding' ? idOf(saved) : `${kind} ${saved.name}`
  return createHash('sha256')
    .update(fullName({ ...saved, name: identity }))
    .digest('base64url')
    .slice(0, 22)
}

/**
 * Changes are written one after the other, in the order of the calls. Only the routes of queues may overtake each
 * other, so that they share commits. Their caller makes one change at a time for each name.
 */
export class SavedRoutes {
  readonly #term: Term
  #last: Promise<unknown> = Promise.resolve()
  #isOrdered = true
  /** The last change that nothing may overtake. */
  #barrier = this.#last

  constructor(term: Term) {
    this.#term = term
  }

  /** Resolves when the changes so far have their answers. */
  get written(): Promise<unknown> {
    return this.#last
  }

  read(): Promise<Saved[]> {
    return readRoutes((after) => this.#term.readFresh('routes', { after }))
  }

  /** @param channel the route goes when this channel is erased  @throws {CallError} */
  set(saved: Saved, channel?: string): Promise<unknown> {
    const isOfQueue = saved.kind === 'queue' || saved.kind === 'deleted'
    return this.#write({ channel, routes: [{ name: nameOf(saved), value: wrap(saved) }] }, isOfQueue)
  }

  async remove(all: readonly Saved[]): Promise<void> {
    const routes = all.map((saved) => ({ name: nameOf(saved) }))
    const writes: Promise<unknown>[] = [this.#last]
    while (routes.length > 0) writes.push(this.#write({ routes: routes.splice(0, MOST_REMOVED) }))
    await Promise.all(writes)
  }

  /** Lets the changes of some work share their commits. Nobody else may change the same routes meanwhile. */
  async inAnyOrder(work: () => Promise<void>): Promise<void> {
    await this.#last
    this.#isOrdered = false
    try {
      await work()
    } finally {
      this.#isOrdered = true
    }
  }

  #write(request: Record<string, unknown>, isOfQueue = false): Promise<unknown> {
    if (!this.#isOrdered) return this.#term.write('routes.set', request)
    const written = (isOfQueue ? this.#barrier : this.#last).then(() => this.#term.write('routes.set', request))
    this.#last = Promise.allSettled([this.#last, written]).then(() => {})
    if (!isOfQueue) this.#barrier = this.#last
    return written
  }
}
