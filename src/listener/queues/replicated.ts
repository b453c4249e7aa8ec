/**
 * Makes and deletes the native queues of replicated ones, and their routes. The changes for one name happen one after
 * the other.
 *
 * A deleted queue leaves its channel at first. Deleting that closes the name until a compaction has read all files,
 * which a client that declares the queue again would have to wait for. So channels are deleted later, many together.
 */
import { pause } from '../../platform/base/waiting.ts'
import type { Complain } from '../../platform/logger/complaints.ts'
import { LISTENER_LIMITS } from '../limits.ts'
import type { Saved, SavedRoutes } from '../saved.ts'
import { isRefused, type Term } from '../term.ts'
import type { ClusterStore } from './cluster-store.ts'
import { listNative, type Native, type NativeView, openNative } from './native.ts'
import type { QueueSettings } from './settings.ts'

/** The channels of deleted queues go early when there are so many. */
const MOST_DELETED = 200

type Loaded = Extract<Saved, { kind: 'queue' }> & { view: NativeView }
type Deleted = Extract<Saved, { kind: 'deleted' }>

export class ReplicatedQueues {
  readonly #term: Term
  readonly #saved: SavedRoutes
  readonly #complain: Complain
  readonly #changes = new Map<string, Promise<unknown>>()
  readonly #deleted = new Map<string, Deleted>()
  #sweepNow = (): void => {}

  constructor(term: Term, saved: SavedRoutes, complain: Complain) {
    this.#term = term
    this.#saved = saved
    this.#complain = complain
  }

  /** Takes what an earlier term has saved. @returns the queues whose native ones still exist */
  async load(all: readonly Saved[]): Promise<Loaded[]> {
    const views = new Map((await listNative(this.#term)).map((view) => [view.queue, view]))
    const loaded: Loaded[] = []
    for (const saved of all) {
      if (saved.kind === 'deleted') this.#deleted.set(saved.name, saved)
      if (saved.kind !== 'queue') continue
      const view = views.get(saved.queue)
      if (view?.channel === saved.channel) loaded.push({ ...saved, view })
      else await this.#noteDeleted(saved.name, saved)
    }
    void this.#sweepRegularly()
    return loaded
  }

  /** @throws {CallError | Refusal} */
  create(name: string, settings: QueueSettings): Promise<Native> {
    return this.#inTurn(name, async () => {
      const native = await openNative(this.#term, name)
      await this.#saved.set({ kind: 'queue', name, settings, ...native }, native.channel)
      this.#deleted.delete(name)
      return native
    })
  }

  /** The native queue goes first. If the listener dies after that, the next one finds it missing. */
  delete(name: string, store: ClusterStore): Promise<void> {
    return this.#inTurn(name, async () => {
      await store.destroy()
      await this.#noteDeleted(name, store.native)
    })
  }

  async #noteDeleted(name: string, { queue, channel }: Native): Promise<void> {
    const deleted: Deleted = { kind: 'deleted', name, channel }
    // A channel with another name is not the queue's own. The name of one that was erased must not be written again.
    if (channel !== queue || !(await this.#exists(channel))) return this.#saved.remove([deleted])
    await this.#saved.set(deleted, channel)
    if (this.#deleted.set(name, deleted).size >= MOST_DELETED) this.#sweepNow()
  }

  #exists(channel: string): Promise<boolean> {
    return this.#term.readFresh('history', { channel, limit: 1 }).then(
      () => true,
      (error) => (isRefused(error, 'unknown_channel') ? false : Promise.reject(error)),
    )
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
      await pause(LISTENER_LIMITS.sweepMs, ended, (release) => {
        this.#sweepNow = release
      })
      await Promise.all(
        [...this.#deleted.keys()].map((name) => this.#inTurn(name, () => this.#deleteChannel(name))),
      ).catch(
        ({ message }: Error) =>
          ended.aborted || this.#complain('cannot delete the channel of a queue', { why: message }),
      )
    }
  }

  async #deleteChannel(name: string): Promise<void> {
    const deleted = this.#deleted.get(name)
    if (deleted === undefined) return
    try {
      // This removes the route too.
      await this.#term.write('channel.delete', { channel: deleted.channel })
    } catch (error) {
      // The channel is somebody else's, or an operator wants to keep it.
      if (!isRefused(error, 'unauthorised', 'already_exists', 'unknown_channel')) throw error
      if (error.code === 'unauthorised')
        this.#complain('the channel of a deleted queue stays', { why: error.description })
      await this.#saved.remove([deleted])
    }
    this.#deleted.delete(name)
  }
}
