/** The server's half of the feature *workflows*: it completes the pages of `workflow:record` from its files. */
import { refuse } from '../../../protocol/errors.ts'
import type { RecordEntry, RecordPage } from '../../../protocol/records.ts'
import { damage, isLostJob } from '../../../services/queues/damage.ts'
import { loseSteps } from '../../../services/queues/steps/wait.ts'
import type { Queue } from '../../../services/queues/types.ts'
import { cancel } from '../../../services/queues/workflows/cancel.ts'
import type { WORKFLOWS } from '../../../services/queues/workflows/index.ts'
import { readRecord } from '../../../services/queues/workflows/read.ts'
import { answer, type ReplyTo } from '../../clients/replies.ts'
import { Refused } from '../../own-request.ts'
import { fieldsOf, replierFor, withQueue } from '../answering.ts'
import { confirmingBacklog } from '../backlog-question.ts'
import type { FeatureHost, ServerHalf } from '../feature.ts'
import { checkReadsLarge } from '../read-replies.ts'
import { completeRecord } from './entries.ts'

const LOST = refuse('lease_lost', "a line of the workflow's record is lost")

const isErased = ({ state }: RecordEntry): boolean => state === 'erased'

export function serveWorkflows(host: FeatureHost): ServerHalf<typeof WORKFLOWS> {
  const { state, completion } = host
  // A replay occupies a worker, so it must not wait behind the reads of those who wait for their jobs.
  const replyFromFiles = host.createLane()

  const replyWithRecord = (replyTo: ReplyTo, queue: Queue, page: RecordPage, stale: boolean): void => {
    if (page.entries.length === 0) return answer(replyTo, { data: page, stale })
    replyFromFiles(replyTo, stale, async (upTo) => {
      const { reply, lost } = await completeRecord(completion, state, queue, page, upTo)
      const isReplay = queue.isWorkflow && fieldsOf(replyTo).lease != null
      // Q96: no later replay could read a lost line either, so the workflow dies, which its parent and its waiters
      // learn.
      if (isReplay && reply.entries.some(isErased) && isLostJob(state.storage, queue, page.n)) {
        await host.ask(damage.name, { queue: queue.name, jobs: [page.n] })
        throw new Refused(LOST)
      }
      checkReadsLarge(
        replyTo,
        reply.entries.map(({ n = page.n, large }) => ({ n, large })),
      )
      if (lost.length > 0) await host.ask(loseSteps.name, { queue: queue.name, steps: lost })
      return reply
    })
  }
  return {
    replies: [replierFor(readRecord, withQueue(state, replyWithRecord)), replierFor(cancel, confirmingBacklog(host))],
    tasks: {},
  }
}
