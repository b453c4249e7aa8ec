/**
 * Carries out one attempt to forward a dead letter or a delayed message: it stores a copy in each *target* queue, and
 * removes the message from its *source* queue. Each queue is either in the listener's memory or replicated
 * (`isShared`), in which case its messages are jobs in the cluster. The copies that full or deleted targets lose are
 * counted and logged here. The `Forwarder` decides when to try, and what follows a failure.
 */

import { setImmediate as tick } from 'node:timers/promises'
import { counts } from '../../counts.ts'
import { type Message, sizeOf } from '../../message.ts'
import type { ForwardedMessage } from '../death-headers.ts'
import { isAtLeastOnce } from '../settings.ts'
import type { Sender } from '../store.ts'
import type { Router } from './router.ts'
import type { ForwarderHost, LeavingMessage, Source, Target } from './types.ts'

const FULL_OR_DELETED = 'its queue is full or deleted'

export class Dispatcher {
  readonly #source: Source
  readonly #host: ForwarderHost
  readonly #router: Router

  constructor(source: Source, host: ForwarderHost, router: Router) {
    this.#source = source
    this.#host = host
    this.#router = router
  }

  /** @returns whether the message has left its source; otherwise it must be tried again */
  async send(leaving: LeavingMessage, forwarded: ForwardedMessage, routed: readonly Target[]): Promise<boolean> {
    // A replicated queue's length is an estimate, so a target that seems full is counted again.
    const recounts = routed.flatMap((target) => (target.isFull() && target.store.confirmLength()) || [])
    if (recounts.length > 0) await Promise.all(recounts)
    while (routed.some(({ deletion }) => deletion !== null)) await Promise.all(routed.map(({ deletion }) => deletion))
    // An empty hidden queue of ../../lost-keys may have ended during these waits. The next attempt creates a new one.
    if (routed.some(({ isGone, role }) => isGone && role.copiesFor !== undefined)) return false
    const targets = routed.filter((target) => !target.isFull() && !target.isGone)
    if (isAtLeastOnce(this.#source.settings) && targets.length < routed.length) return false
    const { store } = this.#source
    const hasLeft = await (store.isShared
      ? this.#sendJob(store.sender, leaving, forwarded, targets)
      : this.#sendFromMemory(leaving, forwarded, targets))
    if (hasLeft && routed.length === 0 && !leaving.reached?.length) this.#noteNoRoute(forwarded)
    else if (hasLeft) this.#noteDropped(routed.length - targets.length, FULL_OR_DELETED)
    return hasLeft
  }

  /** Forwards a publish that the full source has refused. Its publisher gets a nack, so a failure only drops it. */
  async sendRefused(message: Message): Promise<void> {
    const forwarded = this.#router.toForwarded(message, 'maxlen')
    const routed = this.#host.targetsOf(forwarded, this.#source)
    const targets = routed.filter((target) => !target.isFull() && target.deletion === null)
    counts.dropped.maxlen++
    const whyStopped = this.#host.whyStopped(this.#source, forwarded)
    if (whyStopped !== null) return this.#noteDropped(1, whyStopped)
    if (routed.length === 0) return this.#noteDropped(1, this.#router.whyNoRoute(forwarded))
    const refusing = await putInAll(forwarded.message, targets)
    this.#noteDropped(routed.length - targets.length + refusing.length, FULL_OR_DELETED)
  }

  warnDeferred(why: string): void {
    this.#warn(`${this.#source.role.noun}s wait in their queue`, why)
  }

  /** Replicated targets get their copies as the cluster closes the job. Those in memory get theirs afterwards. */
  async #sendJob(
    sender: Sender,
    { entry, reason }: LeavingMessage,
    forwarded: ForwardedMessage,
    targets: readonly Target[],
  ): Promise<boolean> {
    const inMemory = targets.filter(({ store }) => !store.isShared)
    const replicated = targets.flatMap(({ store }) => (store.isShared ? store : []))
    const bytes = sizeOf(forwarded.message) + (entry.large?.bytes ?? 0)
    const reserveSpace = (sign: 1 | -1): void => {
      for (const target of inMemory) target.incoming += sign
      if (inMemory.length > 0) this.#host.memory.add(sign * bytes)
    }
    let { message } = forwarded
    const keepLargeBody = (body: Buffer): void => {
      message = { ...message, body }
    }
    reserveSpace(1)
    const fate = await sender.forward(
      entry,
      reason,
      message,
      replicated,
      inMemory.length > 0 ? keepLargeBody : undefined,
    )
    reserveSpace(-1)
    // A job that is `lost` may have been erased, or may be with another worker, so no queue in memory may get it.
    const owed = fate === 'closed' ? inMemory.filter((target) => this.#host.waiting.claim(target, message)) : []
    if (owed.length > 0) this.#noteDropped((await putInAll(message, owed)).length, 'its queue is deleted')
    return fate !== 'refused'
  }

  async #sendFromMemory(
    leaving: LeavingMessage,
    { message }: ForwardedMessage,
    targets: readonly Target[],
  ): Promise<boolean> {
    // Without the tick, queues that pass dead letters to each other would never let the event loop go on.
    const [refusing] = await Promise.all([putInAll(message, targets), tick()])
    if (refusing.length === 0) await this.#source.store.finish(leaving.entry, { how: 'done' })
    else leaving.reached = [...(leaving.reached ?? []), ...targets.filter((target) => !refusing.includes(target))]
    return refusing.length === 0
  }

  #noteNoRoute(forwarded: ForwardedMessage): void {
    this.#source.role.onNoRoute?.(this.#host.vhost, forwarded.message)
    this.#noteDropped(1, this.#router.whyNoRoute(forwarded))
  }

  #noteDropped(count: number, why: string): void {
    const { role } = this.#source
    role.countDropped(count)
    if (count > 0) this.#warn(`dropped a ${role.noun}`, why)
  }

  #warn(text: string, why: string): void {
    const { name, role } = this.#source
    this.#host.warn(text, { ...role.logFields(name), why })
  }
}

/** @returns the targets that have refused the message */
async function putInAll(message: Message, targets: readonly Target[]): Promise<Target[]> {
  const failures = await Promise.all(
    targets.map(({ store }) => new Promise((onStored) => store.put(message, onStored))),
  )
  return targets.filter((_, index) => failures[index] !== null)
}
