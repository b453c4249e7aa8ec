/**
 * Says whether a `dedupe` name is in use. A sender can give a job such a name, and the channel then refuses a second
 * job with it.
 *
 * The latest names are kept as hashes in a ring buffer (dedupe.ts). Normally a name is in use for as long as the ring
 * or a queue remembers it. With `dedupe_until`, the name is free again once a worker has taken the job, or once the job
 * is done or dropped (invariant Q45 in README.md). Nothing updates the ring then: `jobUsingName` looks at the job
 * instead. A queue keeps the names of its jobs when the ring forgets them (name-keeping.ts).
 */

import type { Data } from '../../protocol/envelope.ts'
import { hashOf } from '../../protocol/hash.ts'
import type { Storage } from '../../protocol/storage.ts'
import { keepsNames } from '../../upgrade/stored-rules.ts'
import { isMarkedDropped, retriedAt } from './backlog.ts'
import { flagsOf, makeEntry, UNTIL_CLOSED, UNTIL_TAKEN, URGENT } from './job-names.ts'
import { isFollowUpLine, isUrgentLine } from './message.ts'
import { addToRing, followLevel, keepId, tagOf } from './name-keeping.ts'
import type { Queue, QueueState, Queues } from './types.ts'

/** The newest entry for a name; 0 if there is none, or if the channel was erased since. */
function entryOf({ dedupe, channels }: Queues, channel: string, name: string): number {
  const hash = hashOf(`${channel}\n${name}`)
  const inRing = dedupe?.find(hash) ?? 0
  let entry = inRing !== 0 && inRing > dedupe!.find(hashOf(channel)) ? inRing : 0
  for (const { names, closedNames } of channels.get(channel)?.queues ?? [])
    entry = Math.max(entry, names?.find(hash) ?? 0, closedNames?.find(hash) ?? 0)
  return entry
}

/** @returns the newest message of a channel that has had this name, or 0 */
export const findDedupe = (allQueues: Queues, channel: string, name: string): number =>
  Math.floor(entryOf(allQueues, channel, name))

/**
 * Frees all names of an erased channel. The hashes do not show their channel, so this adds an entry for the channel
 * itself, with the newest job number. `entryOf` ignores the channel's names up to that number.
 */
export function forgetDedupes({ queues, level }: QueueState, channel: string): void {
  const tag = keepsNames(level) ? tagOf(channel) : 0
  if (queues.dedupe !== null) addToRing(queues, { hash: hashOf(channel), entry: queues.dedupe.highest }, tag)
}

/**
 * Records the name of the new job `n`.
 * @param fields those of its stored message, which has a `dedupe`
 */
export function addName(state: QueueState, n: number, fields: Data): void {
  const { queues: allQueues, level } = state
  followLevel(state)
  const until = fields.dedupe_until
  const end = until === 'taken' ? UNTIL_TAKEN : until === 'closed' ? UNTIL_CLOSED : 0
  const channel = allQueues.channels.get(fields.channel as string)!
  const flags = (end !== 0 || keepsNames(level)) && isUrgentLine(fields) ? end | URGENT : end
  const name = { hash: hashOf(`${channel.name}\n${fields.dedupe}`), entry: makeEntry(n, flags) }
  addToRing(allQueues, name, keepsNames(level) ? tagOf(channel.name) : 0)
  for (const queue of channel.queues) if (queue.isWorkflow) keepId(allQueues, queue, name, isFollowUpLine(fields))
}

/** @returns the job that keeps a new one from having this name, or 0 */
export function jobUsingName(state: Pick<QueueState, 'queues' | 'storage'>, channel: string, name: string): number {
  const entry = entryOf(state.queues, channel, name)
  const n = Math.floor(entry)
  const flags = flagsOf(entry)
  if ((flags & ~URGENT) === 0) return n
  const queues = state.queues.channels.get(channel)?.queues ?? []
  const stages = queues.map((queue) => stageOf(queue, n, (flags & URGENT) !== 0, state.storage))
  // The name is free as soon as any queue has begun the job. That run may miss the change for which a new job is sent.
  if ((flags & UNTIL_TAKEN) !== 0 && stages.some((stage) => stage !== 'waiting')) return 0
  return stages.some((stage) => stage !== 'closed') ? n : 0
}

/**
 * How far a job has come in one queue. `queue.jobs` has the unclosed jobs that the queue has *loaded* from disk,
 * `queue.loaded` is the position up to which it has loaded messages, and `queue.since` the position of its creation.
 */
function stageOf(queue: Queue, n: number, isUrgent: boolean, storage: Storage): 'waiting' | 'taken' | 'closed' {
  // An AMQP message that has exhausted its deliveries is kept as a dead job, but blocks no name (Q94).
  if (queue.lineup?.exhausted.has(n)) return 'closed'
  const job = queue.jobs.get(n)
  // A release or retry lowers `attempt` again, so also check `lastLine`, the last event that has named the job.
  if (job !== undefined) return job.attempt === 0 && job.lastLine === 0 ? 'waiting' : 'taken'
  // The queue lacks the job. So the job is closed if the queue has had it already, or if it was dropped while on disk.
  if (n <= queue.loaded || (isUrgent && n > queue.since) || isMarkedDropped(queue, n)) return 'closed'
  // The job is still on disk. A retry there counts as taking it, as it does for a loaded job.
  return mayBeErased(storage, n) ? 'closed' : retriedAt(queue, n) > 0 ? 'taken' : 'waiting'
}

/**
 * Whether an *erasure*, a deletion of data on request, came after the job; `open` and `receipts` list the running and
 * the completed ones. Only the files know which jobs it has hit, so any such erasure frees the name: running a job
 * twice does less harm than refusing its replacement. An erased channel is handled by `forgetDedupes`.
 */
const mayBeErased = ({ open, receipts }: Storage, job: number): boolean =>
  [open, receipts].some((list) => list.some(({ n, kind }) => n > job && kind !== 'channel'))
