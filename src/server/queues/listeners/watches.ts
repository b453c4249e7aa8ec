/**
 * Tells the listener in this thread when a take may have work, so that an empty queue needs no request (invariant D36
 * in amqp/listener/README.md). A *watch* looks only at this server's state, and ends at most once.
 */
import { everySecond } from '../../../platform/base/every-second.ts'
import type { WatchEnd, WatchedQueue } from '../../../protocol/direct-link.ts'
import { LIMITS } from '../../../protocol/limits.ts'
import { findQueue } from '../../../services/queues/fields.ts'
import { nextWorkFor } from '../../../services/queues/listeners/overview.ts'
import type { Queue, QueueState } from '../../../services/queues/types.ts'
import type { Watches } from '../../clients/direct-intake.ts'

/** A watch has a timer if its queue's next job is due within this time. The review of each second finds later ones. */
const TIMER_MS = 1500

export type QueueWatches = Watches & {
  /** Call this after each step of the core, before anything clears the set of changed queues. */
  stepDone(): void
  /** A native worker has asked for a job of this queue. */
  noteWorker(queue: unknown): void
  stop(): void
}

type Watch = WatchedQueue & { onEnd(why: WatchEnd): void; timer: NodeJS.Timeout | undefined }

/** @param now the cluster's time */
export function createWatches(state: QueueState, now: () => number): QueueWatches {
  /** By the name of the queue. Two spellings of a name in AMQP may share one. */
  const watches = new Map<string, Set<Watch>>()
  const termWatchers = new Set<() => void>()
  const workerAskedAt = new WeakMap<Queue, number>()
  let seen = { term: state.term, level: state.level }
  let queueCount = 0
  /** Null until a listener has used this server. */
  let stopReviews: (() => void) | null = null

  /** The brokers share a queue's jobs among all who wait there, whereas a watch would always be first. */
  const hasWorker = (queue: Queue): boolean =>
    performance.now() - (workerAskedAt.get(queue) ?? Number.NEGATIVE_INFINITY) < LIMITS.waitMs

  /** @returns why the watch must end, or null if it goes on. Its timer is then set for its queue's next job. */
  const check = (watch: Watch): WatchEnd | null => {
    const { queue: name, made, known } = watch
    const queue = findQueue(state, name)
    // The take is refused, which tells the listener that its queue is gone.
    if (queue?.since !== made) return 'now'
    if (hasWorker(queue)) return 'poll'
    const time = now()
    const waitMs = nextWorkFor(state, queue, known, time) - time
    if (waitMs <= 0) return 'now'
    clearTimeout(watch.timer)
    watch.timer = waitMs > TIMER_MS ? undefined : setTimeout(() => end(watch, check(watch)), waitMs).unref()
    return null
  }
  const forget = (watch: Watch): void => {
    clearTimeout(watch.timer)
    const others = watches.get(watch.queue)
    if (others?.delete(watch) && others.size === 0) watches.delete(watch.queue)
  }
  const end = (watch: Watch, why: WatchEnd | null): void => {
    if (why === null) return
    forget(watch)
    watch.onEnd(why)
  }
  const look = (name: string): void => {
    const ofQueue = watches.get(name)
    if (ofQueue !== undefined) for (const watch of ofQueue) end(watch, check(watch))
  }
  /** Finds what no event announces: a time that has come, a clock that was set, or a state that was replaced. */
  const review = (): void => {
    for (const name of watches.keys()) look(name)
  }

  return {
    watchQueue(queue, onEnd) {
      stopReviews ??= everySecond(review)
      const watch: Watch = { onEnd, timer: undefined, ...queue }
      const why = check(watch)
      if (why !== null) onEnd(why === 'now' ? 'already' : why)
      else watches.set(queue.queue, (watches.get(queue.queue) ?? new Set<Watch>()).add(watch))
      return () => forget(watch)
    },
    watchTerm(onChange) {
      termWatchers.add(onChange)
      return () => void termWatchers.delete(onChange)
    },
    endAll() {
      for (const ofQueue of watches.values()) for (const watch of ofQueue) end(watch, 'poll')
      for (const onChange of termWatchers) onChange()
    },
    stepDone() {
      const { term, level, queues } = state
      if (term !== seen.term || level !== seen.level) {
        seen = { term, level }
        for (const onChange of termWatchers) onChange()
      }
      // A deleted queue is not among the changed ones.
      if (queues.byName.size < queueCount) review()
      else if (watches.size > 0) for (const { name } of queues.activity.changed) look(name)
      queueCount = queues.byName.size
    },
    noteWorker(name) {
      const queue = stopReviews !== null && typeof name === 'string' ? findQueue(state, name) : undefined
      if (queue === undefined) return
      workerAskedAt.set(queue, performance.now())
      look(queue.name)
    },
    stop() {
      stopReviews?.()
      for (const ofQueue of watches.values()) for (const watch of ofQueue) forget(watch)
    },
  }
}
