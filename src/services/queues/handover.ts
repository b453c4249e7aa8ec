/**
 * A *handover* stores a message for a waiting AMQP consumer and leases its job, both in one event. The listener sends a
 * single job to `enqueue` with its `term`, and names itself as the `holder` if a consumer waits. The message's line has
 * these fields (handover-request.ts), so every server decides alike when it applies that line:
 *
 * - The line counts only in its term, and only while its channel has a queue (invariant Q19 in README.md).
 * - Its job is leased only if a take would get exactly this job (Q95). Otherwise it waits like any other.
 * - The lease has the number of the job, because both are numbered by the position of their event.
 *
 * Unlike an empty answer to a take, the answer to `enqueue` is always recorded with its request's id. So a listener that
 * repeats its request learns of the lease, and no later take needs to end it.
 */

import type { ErrorCode } from '../../protocol/errors.ts'
import { isCount } from '../../protocol/replica.ts'
import type { Watch, WatchedLine } from '../../protocol/service.ts'
import { watchesLateLines } from '../../upgrade/stored-rules.ts'
import { noteDeclared } from '../declared.ts'
import { isOfOldTerm } from '../terms.ts'
import { watch as feed, isAtLimit, isBehind, refill } from './feed.ts'
import { queueOfHolder } from './handover-request.ts'
import { applyTake, nextJobOf } from './leasing.ts'
import { keepLeasesOfTerm, strayLeaseOf } from './request-hooks.ts'
import type { Queue, QueueState } from './types.ts'

/** Makes jobs of all messages (feed.ts), and applies the term and the holder of a listener's. */
export const watch: Watch<QueueState> = {
  log: feed.log,
  isOn: (state) => feed.isOn(state) || mayGetLateLines(state),
  apply: (line, state) => (line.fields.term === undefined ? feed.apply(line, state) : applyListenerLine(line, state)),
}

/**
 * Lines are read only while the state needs them. But a listener's line may be ordered after the cluster's last queue
 * was deleted, and must then be refused. The feed goes on reading while a deleted queue's channel may end. These are the
 * two other fates of such a channel: it is being erased, or a program has published to it (../ends.ts).
 */
const mayGetLateLines = ({ level, storage }: QueueState): boolean =>
  watchesLateLines(level) && (storage.open.length > 0 || storage.policies.published !== undefined)

/** The checks are those of the event that begins a listener's list of jobs. */
function applyListenerLine(line: WatchedLine, state: QueueState): ErrorCode | null {
  const { fields } = line
  if (isOfOldTerm(fields, state)) return 'lease_lost'
  const channel = state.queues.channels.get(fields.channel as string)
  if (channel === undefined) return 'not_found'
  noteDeclared(state, channel.name)
  const code = channel.queues.some(isAtLimit) ? 'full' : feed.apply(line, state)
  if (code !== null) return code
  const queue = queueOfHolder(channel, fields)
  if (queue !== undefined) handOver(line, queue, state)
  return null
}

function handOver({ n, rank, fields }: WatchedLine, queue: Queue, state: QueueState): void {
  const { term, holder, known, lineup, now } = fields
  if (!isCount(now)) return
  keepLeasesOfTerm(queue, now)
  if (!isOnlyCandidate(queue, n, now)) return
  // The jobs of a lease that the listener has not received would come back, and this job must not overtake them (Q23).
  if (strayLeaseOf(queue, known) !== undefined) return
  // The take itself observes a pause, the rate, the concurrency, a serial order, and the job's due time.
  applyTake({ n, rank, now, body: { max: 1, worker: holder, term, lineup } }, queue, state.queues, state.level)
  refill(state, queue, now)
}

/**
 * Whether a take at this time could get no other job than this one. Another job might be ready, still in the files, or
 * about to become ready because its delay, its lease or the hold of its key is over.
 */
function isOnlyCandidate(queue: Queue, n: number, now: number): boolean {
  const { ready, timers, deadlines, keyHolds } = queue
  if (ready.size !== 1 || nextJobOf(queue)?.n !== n || isBehind(queue)) return false
  const isOver = (time: number | undefined): boolean => time !== undefined && time <= now
  return !isOver(timers.first?.due) && !isOver(deadlines.first?.until) && !isOver(keyHolds?.first?.until)
}
