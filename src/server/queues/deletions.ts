/** Answers the question where a queue was deleted (services/queues/deletions.ts), and makes `queue.set` again. */
import type { Data } from '../../protocol/envelope.ts'
import { refuse } from '../../protocol/errors.ts'
import type { Storage } from '../../protocol/storage.ts'
import { deletionQuestionIn } from '../../services/queues/deletions.ts'
import { JOB_LINES, QUEUES_LOG } from '../../services/queues/logs.ts'
import { lowWaterMarkIn } from '../../store/compaction/manifest.ts'
import { QueueSpans } from '../../store/compaction/queue-spans.ts'
import { answer } from '../clients/replies.ts'
import type { Answering, Replier } from './answering.ts'
import { type Files, MissingLines } from './completion.ts'
import type { TaskHost } from './tasks.ts'

const PAGE_LINES = 1000
const BEHIND = refuse('unavailable', 'this server may not know whether the queue was deleted; try again', 'uncertain')

/**
 * The position at which the last queue with this name on this channel was deleted, or 0. The line of the deletion may
 * have expired while a slower queue keeps older messages, so the result is at least the channel's low-water mark.
 * @internal
 */
export async function findDeletion(
  files: Files,
  { open, lingering }: Storage,
  { queue, channel }: { queue: string; channel: string },
  upTo: number,
): Promise<number> {
  const manifest = files.manifest()
  const earlier = manifest?.queues.filter(([name]) => name === queue) ?? []
  const spans = new QueueSpans(JOB_LINES, earlier, [...open, ...lingering])
  const query = { log: QUEUES_LOG, anyOf: ['set', 'delete'].map((op) => ({ op, queue })), limit: PAGE_LINES }
  for (let after: number | null = manifest?.position ?? 0; after !== null;) {
    const { items, next, stale } = await files.query({ ...query, after, before: null }, upTo)
    if (stale) throw new MissingLines()
    for (const fields of items) spans.note({ n: fields.n as number, fields })
    after = next
  }
  const deletedAt = spans.all.findLast(([, ofSpan]) => ofSpan === channel)?.[3] ?? 0
  return Math.max(deletedAt, lowWaterMarkIn(files.manifest(), QUEUES_LOG, channel))
}

/** @returns a replier that takes over only the answers that are such questions */
export const confirmingDeletion =
  ({ files, state, afterReading, askAgain }: TaskHost & Answering): Replier<Data> =>
  (replyTo, data, stale) => {
    const question = deletionQuestionIn(data)
    if (question === undefined) return false
    const work = async (upTo: number): Promise<Data> => {
      question.confirm(await findDeletion(files, state.storage, question, upTo))
      return {}
    }
    if (stale) answer(replyTo, { refusal: BEHIND })
    else {
      replyTo.batch.handBack = null
      void afterReading(replyTo, work, () => askAgain(replyTo, question.id))
    }
    return true
  }
