/** Purges or deletes a queue, without taking a message that is on its way in, or that should be a dead letter. */
import { pause } from '../../../platform/base/waiting.ts'
import type { ThrottledWarn } from '../../../platform/logger/throttled-warnings.ts'
import { counts } from '../counts.ts'
import type { Consumers } from './consumers.ts'
import type { Forwarder, Waiting } from './dead-letters/index.ts'
import type { Deaths } from './deaths.ts'
import type { Expiry } from './expiry.ts'
import { AGAIN_MS } from './passes.ts'
import type { QueueSettings } from './settings.ts'
import type { Conditions, Store } from './store.ts'
import type { Trimmer } from './trimmer.ts'

export type RemovalHost = {
  /** Aborted when the listener's term ends. */
  readonly ended: AbortSignal
  readonly warn: ThrottledWarn
  readonly waiting: Waiting
  /** Set before the listener closes its connections, so that no durable queue goes with its last consumer. */
  keepsQueues: boolean
}

export type RemovableQueue = {
  readonly settings: QueueSettings
  readonly name: string
  readonly store: Store
  readonly consumers: Consumers
  readonly expiry: Expiry
  readonly deaths: Deaths
  readonly trimmer: Trimmer
  forwarder(): Forwarder | null
  unforwardedCount(): number
  isGone(): boolean
  afterPass<Result>(method: () => Promise<Result>): Promise<Result>
  deferPuts<Result>(work: () => Promise<Result>): Promise<Result>
  dropSurplus(): Promise<void>
  forget(): Promise<unknown>
}

export class Removal {
  /** Whether the queue is finding out if it may be deleted. */
  isDeleting = false
  /** Set during the part of that in which no forwarded message may enter either. It resolves afterwards. */
  deletion: Promise<unknown> | null = null
  readonly #host: RemovalHost
  readonly #queue: RemovableQueue

  constructor(host: RemovalHost, queue: RemovableQueue) {
    this.#host = host
    this.#queue = queue
  }

  /** @returns how many messages it has removed */
  purge(): Promise<number> {
    const { store, trimmer, forwarder, expiry, afterPass, deferPuts } = this.#queue
    return afterPass(async () => {
      await deferPuts(() => this.#forwardExpired())
      const count = await store.count()
      // A purge also lets the turns of two priorities begin anew.
      if (count > 0 || this.#queue.settings.rules === '4.0') await store.purge()
      trimmer.noteDepartures(count)
      const purged = count + ((await forwarder()?.purge()) ?? 0)
      counts.dropped.purged += purged
      expiry.noteTake()
      return purged + (await this.#host.waiting.purge(this.#queue.name))
    })
  }

  /** @returns how many messages the queue had, or why it stays */
  delete(conditions: Conditions): Promise<number | 'not empty' | 'in use'> {
    const { store, unforwardedCount, consumers } = this.#queue
    return this.#whileDeleting(async () => {
      for (;;) {
        const count = await store.count()
        if (conditions.ifEmpty && count + unforwardedCount() > 0) return 'not empty'
        if (conditions.ifUnused && consumers.size > 0) return 'in use'
        if (await this.#destroy(conditions)) return count
        if (conditions.ifUnused || conditions.ifEmpty) return conditions.ifEmpty ? 'not empty' : 'in use'
      }
    }, true)
  }

  async deleteUnused(mayGo: () => Promise<boolean>): Promise<void> {
    const { name, store, isGone } = this.#queue
    await this.#whileDeleting(async () => {
      await store.count()
      if (isGone() || !(await mayGo()) || this.#host.keepsQueues) return
      const messages = store.length
      if ((await this.#destroy({ ifUnused: true })) && messages > 0 && store.isShared)
        this.#host.warn('deleted an unused queue with its messages', { queue: name, messages })
    })
  }

  /**
   * Runs a method when nothing is on its way into the queue or out of it, and lets nothing enter meanwhile. Its own
   * dead letters leave before it makes others wait, so two queues never wait for each other.
   */
  #whileDeleting<Result>(method: () => Promise<Result>, forwardsExpired = false): Promise<Result> {
    const { store, forwarder, afterPass, deferPuts } = this.#queue
    const run = async (): Promise<Result> => {
      this.isDeleting = true
      try {
        if (forwardsExpired) await this.#forwardExpired()
        await forwarder()?.settled
        const result = Promise.resolve(store.settled).then(method)
        this.deletion = Promise.allSettled([result])
        return await result
      } finally {
        this.isDeleting = false
        this.deletion = null
      }
    }
    return afterPass(() => deferPuts(run))
  }

  async #destroy(conditions: Conditions): Promise<boolean> {
    const { store, forwarder, isGone, forget } = this.#queue
    const length = store.length + (forwarder()?.deferredCount ?? 0)
    if (isGone()) return true
    if (!(await store.destroy(conditions))) return false
    counts.dropped.deleted += length
    await forget()
    return true
  }

  /** A purge or a deletion must not take the messages that would be dead letters by now, had nothing been slow. */
  async #forwardExpired(): Promise<void> {
    const { store, forwarder, expiry, deaths, dropSurplus } = this.#queue
    const calledAt = performance.now()
    while (forwarder()?.isFull === false && expiry.state !== 'idle') {
      const head = await store.head()
      if (head === null || (head !== 'loading' && deaths.endOf(head) > calledAt)) return
      const before = store.length
      expiry.noteChange()
      await dropSurplus()
      if (head === 'loading') await pause(AGAIN_MS, this.#host.ended)
      // The native queue is paused, or a consumer is about to get the message.
      else if (store.length === before) return
    }
  }
}
