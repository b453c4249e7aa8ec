/**
 * A retry, a drop or a signal may name jobs that only the files can confirm, such as those of a backlog that the queue
 * has not loaded. The service cannot read files, so it answers with a question (services/queues/backlog-question.ts).
 * This file looks the jobs up, records what it has found, and makes the request again.
 */
import type { Data } from '../../protocol/envelope.ts'
import { type BacklogQuestion, backlogQuestionIn } from '../../services/queues/backlog-question.ts'
import { answer, type ReplyTo } from '../clients/replies.ts'
import { type Answering, type Replier, UNCERTAIN } from './answering.ts'
import type { TaskHost } from './tasks.ts'

/** @returns a replier that takes over only the answers that are such questions */
export function confirmingBacklog({ completion, afterReading, askAgain }: TaskHost & Answering): Replier<Data> {
  const confirmAndAskAgain = async (replyTo: ReplyTo, { id, queue, jobs, confirm }: BacklogQuestion): Promise<void> => {
    replyTo.batch.handBack = null
    const work = async (upTo: number): Promise<Data> => {
      // A loaded job may be urgent, or older than its channel's policy allows.
      const loaded = jobs.filter((n) => queue.jobs.has(n)).sort((a, b) => a - b)
      const erased = await completion.erasedAmong(loaded)
      const notLoaded = jobs.filter((n) => !loaded.includes(n))
      const inBacklog = await completion.backlogAmong(queue, notLoaded, upTo)
      confirm(new Set([...inBacklog, ...loaded.filter((n) => !erased.includes(n))]))
      return {}
    }
    await afterReading(replyTo, work, () => askAgain(replyTo, id))
  }
  return (replyTo, data, stale) => {
    const question = backlogQuestionIn(data)
    if (question === undefined) return false
    if (stale) answer(replyTo, { refusal: UNCERTAIN })
    else void confirmAndAskAgain(replyTo, question)
    return true
  }
}
