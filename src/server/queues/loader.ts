/** Reads the next messages of queues that have fallen behind, and tells all servers of them. */

import { nonEmptyQueues } from '../../services/queues/activity.ts'
import { mayLoad } from '../../services/queues/erased.ts'
import { load, loadOf, queryOf, wantsLoad } from '../../services/queues/load.ts'
import type { Queue, QueueState } from '../../services/queues/types.ts'
import { Refused } from '../own-request.ts'
import { type Files, snapshotOf } from './completion.ts'
import { createBacklogReader } from './lost-backlog.ts'

/** The pause after a load that has failed, ms. */
const AGAIN_MS = 500
const AT_ONCE = 4
/** The same for the loads that takes wait for. */
const MOST_AWAITED = 1000
/** A review looks at this many queues, and the next one goes on from there. */
const REVIEWED = 200

/** What the loader and the sweeper need of their server. */
export type QueueHost = {
  state: QueueState
  position(): number
  canWrite(): boolean
  /** Makes a request to this server's engine. @throws {Refused} */
  ask(service: string, data: Record<string, unknown>): Promise<unknown>
  onError(error: Error): void
}

export type LoaderOptions = QueueHost & { rank: number; files: Files }

export type Loader = {
  /** Begins the loads that these queues want, now or when others have ended. */
  look(queues: Iterable<Queue>): void
  /** Call this several times a second. It finds the loads that have failed, or for which others have freed memory. */
  review(): void
  /** Resolves when the load that a queue needs has ended, with whether it has succeeded; null if it needs none. */
  awaited(queue: Queue): Promise<boolean> | null
}

export function createLoader({ state, rank, files, position, canWrite, ask, onError }: LoaderOptions): Loader {
  const running = new Map<Queue, Promise<boolean>>()
  const waiting = new Set<Queue>()
  const readNext = createBacklogReader(state, files)
  let unreviewed: Queue[] = []
  let failedAt = Number.NEGATIVE_INFINITY

  const run = async (queue: Queue): Promise<boolean> => {
    // The lines of the current step are written first.
    await Promise.resolve()
    const query = queryOf(state, queue)
    const upTo = position()
    try {
      const { items, to } = await readNext(queue, query, upTo)
      await ask(load.name, loadOf(queue, query, items, to))
      return true
    } catch (error) {
      // Another server was faster.
      if (error instanceof Refused && error.refusal.code === 'already_exists') return true
      failedAt = performance.now()
      if (!(error instanceof Refused)) onError(error as Error)
      return false
    } finally {
      running.delete(queue)
      look([queue])
    }
  }
  const start = (queue: Queue): void => {
    const all = state.queues
    if (running.has(queue) || !wantsLoad(state, queue, rank) || !mayLoad(state.storage, queue, snapshotOf(files)))
      return
    if (!canWrite() || all.byName.get(queue.name) !== queue || performance.now() - failedAt < AGAIN_MS) return
    running.set(queue, run(queue))
  }
  const look = (queues: Iterable<Queue>): void => {
    for (const queue of queues) if (wantsLoad(state, queue, rank)) waiting.add(queue)
    for (const queue of waiting) {
      if (running.size >= AT_ONCE) return
      waiting.delete(queue)
      start(queue)
    }
  }
  return {
    look,
    review() {
      if (unreviewed.length === 0) unreviewed = [...nonEmptyQueues(state.queues)]
      look(unreviewed.splice(-REVIEWED))
    },
    awaited(queue) {
      if (running.size < MOST_AWAITED) start(queue)
      else look([queue])
      return running.get(queue) ?? null
    },
  }
}
