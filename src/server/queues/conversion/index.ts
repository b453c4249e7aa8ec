/**
 * The server's half of the feature *conversion*. It searches the publications for the steps without a link about which
 * `queue:convert` asks (services/queues/conversion/unlinked.ts), and makes the request again.
 */
import type { Data } from '../../../protocol/envelope.ts'
import { PUBLICATIONS } from '../../../services/publication.ts'
import { convert } from '../../../services/queues/conversion/convert.ts'
import type { CONVERSION } from '../../../services/queues/conversion/index.ts'
import { type StepQuestion, stepQuestionIn } from '../../../services/queues/conversion/unlinked.ts'
import type { Queue } from '../../../services/queues/types.ts'
import { answer, type ReplyTo } from '../../clients/replies.ts'
import { replierFor, UNCERTAIN } from '../answering.ts'
import { MissingLines } from '../completion.ts'
import type { FeatureHost, ServerHalf } from '../feature.ts'
import { findLastSteps } from './search.ts'

export function serveConversion({ files, afterReading, askAgain }: FeatureHost): ServerHalf<typeof CONVERSION> {
  /** A request that is sent again shares the search that is under way. */
  const searches = new Map<Queue, Promise<Data>>()

  const search = async ({ queue, doubts, confirm }: StepQuestion, upTo: number): Promise<Data> => {
    const file = files.readable(PUBLICATIONS)
    if (file === null || files.isBehind(PUBLICATIONS)) throw new MissingLines()
    confirm(await findLastSteps(file, queue.name, doubts, upTo))
    return {}
  }

  const replyAfterSearch = (replyTo: ReplyTo, data: Data, stale: boolean): boolean => {
    const question = stepQuestionIn(data)
    if (question === undefined) return false
    const { id, queue } = question
    const work = (upTo: number): Promise<Data> => {
      const running = searches.get(queue) ?? search(question, upTo).finally(() => searches.delete(queue))
      searches.set(queue, running)
      return running
    }
    if (stale) answer(replyTo, { refusal: UNCERTAIN })
    else {
      replyTo.batch.handBack = null
      void afterReading(replyTo, work, () => askAgain(replyTo, id))
    }
    return true
  }
  return { replies: [replierFor(convert, replyAfterSearch)], tasks: {} }
}
