/**
 * Makes the native queues of replicated ones, and keeps their routes. The changes for one name happen one after
 * the other.
 *
 * The servers end the channel of a deleted queue (services/ends.ts). Only that of a lost key's copies is erased by the
 * listener, and soon, so that no copy outlives the erasure of its target. It stays if a native program has written the
 * last message that it still has.
 */
import { pause } from '../../../platform/base/waiting.ts'
import type { ThrottledWarn } from '../../../platform/logger/throttled-warnings.ts'
import type { Data } from '../../../protocol/envelope.ts'
import type { Owned } from '../../../protocol/forwarding.ts'
import { LIMITS } from '../../../protocol/limits.ts'
import { LISTENER_LIMITS } from '../limits.ts'
import { fullName, type Saved, type SavedRoutes, type VhostField } from '../saved.ts'
import { isRefused, type Term } from '../term.ts'
import { isCopiesName } from './copies-role.ts'
import { isFromListener } from './jobs.ts'
import { listNative, type Native, type NativeView, openNative } from './native.ts'
import type { QueueSettings } from './settings.ts'

/** The pause after a sweep that has left some channels. */
const BEHIND_MS = 30_000
/** A `publish` is answered before it is ordered, so the servers get this long to hear that a channel is closed. */
const CLOSING_MS = 2000

type Route = Extract<Saved, { kind: 'queue' }>
export type Loaded = Route & { view: NativeView }
type Named = VhostField & { name: string }
type Deleted = Extract<Saved, { kind: 'deleted' }>
/** The last message of a channel. */
type Last = Data | 'none' | 'no channel'

/** A native job may look like a listener's, but a listener writes nothing after its queue is `deleted`. */
function isNative(last: Last, deleted: Deleted): boolean {
  if (typeof last === 'string') return false
  return !isFromListener(last) || (last.n as number) > (deleted.last ?? Infinity)
}

export class ReplicatedQueues {
  readonly #term: Term
  readonly #saved: SavedRoutes
  readonly #warn: ThrottledWarn
  /** These three have full names as keys. */
  readonly #changes = new Map<string, Promise<unknown>>()
  readonly #deleted = new Map<string, Deleted>()
  readonly #routes = new Map<string, Route>()
  #sweepNow = (): void => {}

  constructor(term: Term, saved: SavedRoutes, warn: ThrottledWarn) {
    this.#term = term
    this.#saved = saved
    this.#warn = warn
  }

  /** Takes what an earlier term has saved. @returns the queues whose native ones still exist */
  async load(all: readonly Saved[]): Promise<Loaded[]> {
    const views = new Map((await listNative(this.#term)).map((view) => [view.queue, view]))
    const loaded: Loaded[] = []
    for (const saved of all) {
      if (saved.kind === 'deleted') this.#deleted.set(fullName(saved), saved)
      if (saved.kind !== 'queue') continue
      this.#routes.set(fullName(saved), saved)
      const view = views.get(saved.queue)
      if (view?.channel === saved.channel) loaded.push({ ...saved, view })
      else await this.forget(saved, saved)
    }
    void this.#sweepRegularly()
    return loaded
  }

  /** @throws {CallError | Refusal} */
  create(named: Named, settings: QueueSettings, owned: Owned): Promise<Loaded> {
    const name = fullName(named)
    return this.#inTurn(name, async () => {
      const { view, isNew } = await openNative(this.#term, name)
      const { queue, channel } = view
      const route: Route = {
        kind: 'queue',
        ...named,
        settings,
        queue,
        channel,
        ...(!isNew && { keepsChannel: true }),
        ...owned,
      }
      await this.#save(route)
      this.#deleted.delete(name)
      return { ...route, view }
    })
  }

  /** Only the queues of `/` have owners. @throws {CallError} */
  saveOwners(name: string, owners: Owned['owners']): Promise<void> {
    return this.#inTurn(name, async () => {
      if (!this.#routes.has(name)) return
      const { owners: _, ...route } = this.#routes.get(name)!
      await this.#save({ ...route, ...(owners && { owners }) })
    })
  }

  /** @throws {CallError} */
  saveAcceptance(named: Named): Promise<void> {
    const name = fullName(named)
    return this.#inTurn(name, async () => {
      const route = this.#routes.get(name)
      if (route !== undefined) await this.#save({ ...route, policyAccepted: true })
    })
  }

  async #save(route: Route): Promise<void> {
    await this.#saved.set(route, route.channel)
    this.#routes.set(fullName(route), route)
  }

  /** Call this when the native queue is gone. If the listener dies in between, the next one finds it missing. */
  forget(named: Named, { queue, channel }: Native): Promise<void> {
    const name = fullName(named)
    const { vhost } = named
    return this.#inTurn(name, async () => {
      const deleted: Deleted = { kind: 'deleted', name: named.name, channel, ...(vhost !== undefined && { vhost }) }
      const isOwn = !this.#routes.get(name)?.keepsChannel && channel === queue
      this.#routes.delete(name)
      const last = isOwn && isCopiesName(deleted.name) ? await this.#lastMessage(channel) : 'no channel'
      // The name of a channel that was erased must not be written again.
      if (last === 'no channel') return this.#saved.remove([deleted])
      deleted.last = last === 'none' ? 0 : (last.n as number)
      await this.#saved.set(deleted, channel)
      this.#deleted.set(name, deleted)
      this.#sweepNow()
    })
  }

  async #lastMessage(channel: string, before?: unknown): Promise<Last> {
    try {
      const { items, next } = await this.#term.readFresh('history', { channel, before, limit: 1 })
      const [last] = items as Data[]
      return last ?? (next === null ? 'none' : await this.#lastMessage(channel, next))
    } catch (error) {
      if (isRefused(error, 'unknown_channel', 'expired')) return error.code === 'expired' ? 'none' : 'no channel'
      throw error
    }
  }

  #inTurn<Result>(name: string, change: () => Promise<Result>): Promise<Result> {
    const result = (this.#changes.get(name) ?? Promise.resolve()).then(change)
    const forget = (): unknown => this.#changes.get(name) === settled && this.#changes.delete(name)
    const settled: Promise<unknown> = result.then(forget, forget)
    this.#changes.set(name, settled)
    return result
  }

  async #sweepRegularly(): Promise<void> {
    const { ended } = this.#term
    while (!ended.aborted) {
      await pause(this.#deleted.size > 0 ? BEHIND_MS : LISTENER_LIMITS.sweepMs, ended, (release) => {
        this.#sweepNow = release
      })
      await this.#sweep([...this.#deleted.values()].slice(0, LIMITS.leaseJobs)).catch(
        ({ message }: Error) => ended.aborted || this.#warn('cannot delete the channel of a queue', { why: message }),
      )
    }
  }

  /** The channels are closed first, so that no message comes between the look at the last one and the deletion. */
  async #sweep(all: readonly Deleted[]): Promise<void> {
    const close = (closing: string[]): Promise<unknown> => this.#term.write('listener.hold', { closing })
    const each = (change: (deleted: Deleted) => Promise<unknown>): Promise<unknown> =>
      Promise.all(
        all.map((one) =>
          this.#inTurn(fullName(one), async () => this.#deleted.get(fullName(one)) === one && change(one)),
        ),
      )
    await each((deleted) => this.#leaveIfUsed(deleted))
    const unused = all.filter((one) => this.#deleted.has(fullName(one)))
    if (unused.length === 0) return
    try {
      await close(unused.map(({ channel }) => channel))
      await pause(CLOSING_MS, this.#term.ended)
      await each(async (deleted) => (await this.#leaveIfUsed(deleted)) || this.#deleteChannel(deleted))
    } finally {
      await close([])
    }
  }

  /** @returns whether the channel is now left to the servers, or to the native program that has written to it */
  async #leaveIfUsed(deleted: Deleted): Promise<boolean> {
    if (isCopiesName(deleted.name) && !isNative(await this.#lastMessage(deleted.channel), deleted)) return false
    await this.#saved.remove([deleted])
    return this.#deleted.delete(fullName(deleted))
  }

  async #deleteChannel(deleted: Deleted): Promise<void> {
    try {
      // This removes the route too.
      await this.#term.write('channel.delete', { channel: deleted.channel })
    } catch (error) {
      // The channel is somebody else's, or an operator wants to keep it.
      if (!isRefused(error, 'unauthorised', 'already_exists', 'unknown_channel')) throw error
      if (error.code === 'unauthorised') this.#warn('the channel of a deleted queue stays', { why: error.description })
      await this.#saved.remove([deleted])
    }
    this.#deleted.delete(fullName(deleted))
  }
}
