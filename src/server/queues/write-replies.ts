/** Completes the answers that have leased jobs, and those to the writes of operators. */
import { DamageError } from '../../platform/disk/damage.ts'
import type { Data } from '../../protocol/envelope.ts'
import { PREFETCH_VALID_MS } from '../../protocol/prefetch.ts'
import type { Keeps } from '../../protocol/storage.ts'
import { findQueue } from '../../services/queues/fields.ts'
import { finish } from '../../services/queues/finish.ts'
import { nextChange } from '../../services/queues/leasing.ts'
import { drop, retry } from '../../services/queues/manage.ts'
import { mayHavePrefetched } from '../../services/queues/prefetch.ts'
import { purge } from '../../services/queues/purge.ts'
import { setQueue } from '../../services/queues/set.ts'
import { type Taken, take, unusedId } from '../../services/queues/take.ts'
import type { Queue } from '../../services/queues/types.ts'
import { answer, type ReplyTo } from '../clients/replies.ts'
import type { ServerContext } from '../context.ts'
import {
  type Answering,
  type AnyServiceReplier,
  fieldsOf,
  queueNameOf,
  type Replier,
  replierFor,
  waitOf,
} from './answering.ts'
import { confirmingBacklog } from './backlog-question.ts'
import { confirmingDeletion } from './deletions.ts'
import type { QueueTasks, TaskHost } from './tasks.ts'

/** How long a `take` that finds no job waits for the loads of its queue, ms. The broker repeats a slower one. */
const LOADING_MS = 300

const DEFAULT_APPLIES =
  "the operator's default applies in place of keep_ms, because the default allows more; compasso keep can change that"

const LONGER_APPLIES =
  'a longer retention applies in place of keep_ms, because a program has asked for it since; compasso keep can shorten it'

export function createWriteReplies(
  { time, warn }: ServerContext,
  host: TaskHost,
  { loader, sweeper }: QueueTasks,
  answering: Answering,
): AnyServiceReplier[] {
  const { state, completion, waking, ownRequests } = host
  // A take must not wait behind the reads of those who wait for their jobs. One that is sent again reads anew, because
  // its lease may have lost jobs meanwhile.
  const replyFromFiles = answering.createLane({ joinsResends: false })
  const replyAfterLookup = confirmingBacklog({ ...host, ...answering })
  const replyAfterDeletion = confirmingDeletion({ ...host, ...answering })
  const hasWaited = new WeakSet<ReplyTo>()

  const parkTake = (replyTo: ReplyTo, queue: Queue, data: Data, stale: boolean): void => {
    const park = waking.parkTake(queue, waitOf(replyTo), time.agreed())
    // A listener gets no workflow and no job that has waited, and must not ask for it without a pause. Reviews still
    // wake it.
    const mayBePassingOver =
      park.againMs === 0 && (queue.waits !== undefined || queue.isWorkflow) && fieldsOf(replyTo).term != null
    answer(replyTo, { data, stale, park: mayBePassingOver ? { ...park, againMs: null } : park })
  }

  /** The queue's next jobs may be only in the files. */
  const takeAfterLoads = async (
    replyTo: ReplyTo,
    queue: Queue,
    data: Data,
    stale: boolean,
    id: string,
  ): Promise<void> => {
    hasWaited.add(replyTo)
    replyTo.batch.handBack = null
    const until = performance.now() + LOADING_MS
    const isIdle = (): boolean => nextChange(queue, time.agreed()) > time.agreed()
    while (isIdle() && performance.now() < until && (await loader.awaited(queue)));
    if (isIdle()) return parkTake(replyTo, queue, data, stale)
    answering.askAgain(replyTo, id)
  }

  /**
   * Q97: releases the jobs of a take that cannot be answered until lines are given up. Their lease would expire before
   * that, and cost the whole ones an attempt. While another server may have the lines, the lease stays, because that
   * server may have answered a copy of the request. A listener's lease does not expire.
   */
  const releaseIfUnreadable = async (replyTo: ReplyTo, { lease, jobs }: Taken, error: Error): Promise<never> => {
    const { queue, term } = fieldsOf(replyTo)
    const hasNoCopy = error instanceof DamageError && (host.ranks().length === 1 || host.lacksBlocks())
    // The release is refused if the lease has ended meanwhile.
    if (hasNoCopy && term == null)
      await host.ask(finish.name, { queue, lease, released: jobs.map(({ n }) => n) }).catch(() => {})
    throw error
  }

  const replyToTake: Replier<Taken> = (replyTo, data, stale) => {
    // A finish has taken no jobs, or a write has reused the id of another request and got that request's answer.
    if (!Array.isArray(data.jobs)) return false
    const queue = findQueue(state, queueNameOf(replyTo))
    const onErased = (jobs: number[]): void => queue && sweeper.found(queue.name, jobs)
    const id = unusedId(data)
    const { isDirect } = replyTo.batch
    const withJobs = async (): Promise<Data> => {
      try {
        const lines = fieldsOf(replyTo).lines === true ? await completion.takeLines(data, !isDirect) : null
        if (lines === null) return await completion.take(data, onErased)
        if (isDirect) return { ...data, lines, isLocal: true }
        return { ...data, jobs: [], attempts: data.jobs.map(({ attempt }) => attempt), lines }
      } catch (error) {
        return releaseIfUnreadable(replyTo, data, error as Error)
      }
    }
    if (data.jobs.length > 0) replyFromFiles(replyTo, false, withJobs)
    else if (queue === undefined || id === undefined) answer(replyTo, { data })
    else if (hasWaited.has(replyTo) || loader.awaited(queue) === null) parkTake(replyTo, queue, data, stale)
    else void takeAfterLoads(replyTo, queue, data, stale, id)
    return true
  }

  /** A native client gets its answer only when a listener may deliver no job that it has prefetched earlier (D12). */
  const replyAfterPrefetches: Replier<Data> = (replyTo, data, stale) => {
    const fields = fieldsOf(replyTo)
    // A write that reuses the id of another request is answered without a check of its fields.
    if (fields.term != null || ownRequests.has(fields) || typeof fields.queue !== 'string') return false
    if (!mayHavePrefetched(findQueue(state, fields.queue))) return false
    replyTo.batch.handBack = null
    setTimeout(answer, PREFETCH_VALID_MS, replyTo, { data, stale })
    return true
  }

  const replyToSet: Replier<{ keeps?: Keeps }> = (replyTo, data, stale) => {
    const { queue, keep_ms, keep_bytes, paused, term } = fieldsOf(replyTo)
    // Nobody has chosen what the listener asks for, so another policy is no news.
    const keeps = term == null ? data.keeps : undefined
    if (keeps?.by === 'default') warn(DEFAULT_APPLIES, { queue, keep_ms })
    if (keeps?.by === 'request' && (keeps.ms !== keep_ms || keeps.bytes !== (keep_bytes ?? 0)))
      warn(LONGER_APPLIES, { queue, keep_ms })
    return paused === true && replyAfterPrefetches(replyTo, data, stale)
  }

  return [
    replierFor(take, replyToTake),
    { service: finish, replier: replyToTake },
    replierFor(setQueue, (...reply) => replyAfterDeletion(...reply) || replyToSet(...reply)),
    replierFor(purge, replyAfterPrefetches),
    replierFor(retry, replyAfterLookup),
    replierFor(drop, (...reply) => replyAfterLookup(...reply) || replyAfterPrefetches(...reply)),
  ]
}
