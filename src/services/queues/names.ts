/** The names that senders give their jobs with `dedupe`. Q45: with `dedupe_until`, a name ends with its job. */
import type { Data } from '../../protocol/envelope.ts'
import { hashOf } from '../../protocol/hash.ts'
import { LEVELS } from '../../protocol/levels.ts'
import type { Storage } from '../../protocol/storage.ts'
import { isMarkedDropped, retriedAt } from './backlog.ts'
import { Dedupe } from './dedupe.ts'
import { isUrgentLine } from './message.ts'
import type { Queue, QueueState, Queues } from './types.ts'

/** The ring has these flags as eighths of a job's number, so a name without an end is stored as that number. */
const TAKEN = 1
const CLOSED = 2
const URGENT = 4
const EIGHTHS = 8

function entryOf({ dedupe }: Queues, channel: string, name: string): number {
  const entry = dedupe?.find(hashOf(`${channel}\n${name}`)) ?? 0
  return entry !== 0 && entry > dedupe!.find(hashOf(channel)) ? entry : 0
}

/** @returns the newest message of a channel that has had this name, or 0 */
export const findDedupe = (all: Queues, channel: string, name: string): number =>
  Math.floor(entryOf(all, channel, name))

/** The hashes do not show their channel. So an entry for the channel itself ends all its earlier ones. */
export function forgetDedupes({ dedupe }: Queues, channel: string): void {
  dedupe?.add(hashOf(channel), dedupe.last)
}

/** @param fields those of a line with a `dedupe` */
export function addName({ queues: all, level }: QueueState, n: number, fields: Data): void {
  const until = level >= LEVELS.fairJobs ? fields.dedupe_until : undefined
  const end = until === 'taken' ? TAKEN : until === 'closed' ? CLOSED : 0
  const flags = end !== 0 && isUrgentLine(fields) ? end | URGENT : end
  all.dedupe ??= new Dedupe(all.sizes.dedupe)
  all.dedupe.add(hashOf(`${fields.channel}\n${fields.dedupe}`), n + flags / EIGHTHS)
}

/** @returns the job that keeps a new one from having this name, or 0 */
export function jobUsingName(state: Pick<QueueState, 'queues' | 'storage'>, channel: string, name: string): number {
  const entry = entryOf(state.queues, channel, name)
  const n = Math.floor(entry)
  const flags = (entry % 1) * EIGHTHS
  if (flags === 0) return n
  const queues = state.queues.channels.get(channel)?.queues ?? []
  const stages = queues.map((queue) => stageOf(queue, n, (flags & URGENT) !== 0, state.storage))
  // A queue that has taken the job would miss whatever a duplicate stands for.
  if ((flags & TAKEN) !== 0 && stages.some((stage) => stage !== 'waiting')) return 0
  return stages.some((stage) => stage !== 'closed') ? n : 0
}

function stageOf(queue: Queue, n: number, isUrgent: boolean, storage: Storage): 'waiting' | 'taken' | 'closed' {
  // Q94: an exhausted job blocks no name.
  if (queue.lineup?.exhausted.sizes.has(n)) return 'closed'
  const job = queue.jobs.get(n)
  if (job !== undefined) return job.attempt === 0 && job.lastLine === 0 ? 'waiting' : 'taken'
  if (n <= queue.loaded || (isUrgent && n > queue.since) || isMarkedDropped(queue, n)) return 'closed'
  return mayBeErased(storage, n) ? 'closed' : retriedAt(queue, n) > 0 ? 'taken' : 'waiting'
}

/** Only the files know whether a job of a backlog is erased. A second run does less harm than none. */
const mayBeErased = ({ open, receipts }: Storage, job: number): boolean =>
  [open, receipts].some((list) => list.some(({ n, kind }) => n > job && kind !== 'channel'))
