/**
 * The server's half of the feature *steps*. A parent waits for its steps with the long poll `step:wait`. The server
 * adds the results of the ended steps from its files, or parks the request in the broker until a step ends.
 */
import { LIMITS } from '../../../protocol/limits.ts'
import type { EndedSteps } from '../../../protocol/steps.ts'
import { damage, isLostJob } from '../../../services/queues/damage.ts'
import type { STEPS } from '../../../services/queues/steps/index.ts'
import { loseSteps, waitForSteps } from '../../../services/queues/steps/wait.ts'
import type { Queue } from '../../../services/queues/types.ts'
import { answer, type ReplyTo } from '../../clients/replies.ts'
import { fieldsOf, replierFor, waitOf, withQueue } from '../answering.ts'
import type { FeatureHost, ServerHalf } from '../feature.ts'
import { checkReadsLarge } from '../read-replies.ts'
import { completeSteps } from './ended-steps.ts'

/** How often a parent is told of a deadlock, or of a step whose last lease has run out, ms. */
const REPEAT_MS = 1000

export function serveSteps(host: FeatureHost): ServerHalf<typeof STEPS> {
  const { state, completion, waking, now } = host
  // A parent occupies a worker, so it must not wait behind the reads of those who wait for their jobs.
  const replyFromFiles = host.createLane()

  const replyToParent = (replyTo: ReplyTo, queue: Queue, data: EndedSteps, stale: boolean): void => {
    const { n, lease, after } = fieldsOf(replyTo)
    if (data.after === Number(after ?? 0)) {
      // What the cursor `after` does not count is in every answer, so it must not end the wait at once.
      const waitMs = Math.min(waitOf(replyTo), data.ended.length > 0 || data.deadlock ? REPEAT_MS : LIMITS.waitMs)
      const parent = { queue, n: Number(n), lease: Number(lease), after: data.after }
      return answer(replyTo, { data, stale, ...(waitMs > 0 && { park: waking.parkParent(parent, waitMs, now()) }) })
    }
    // Q96: no later attempt could read a lost line either, so the parent dies.
    const dieIfLost = async (error: Error): Promise<never> => {
      if (isLostJob(state.storage, queue, Number(n))) await host.ask(damage.name, { queue: queue.name, jobs: [n] })
      throw error
    }
    replyFromFiles(replyTo, stale, async (upTo) => {
      const { reply, lost } = await completeSteps(completion, state, data, upTo).catch(dieIfLost)
      checkReadsLarge(replyTo, reply.ended)
      if (lost.length > 0) await host.ask(loseSteps.name, { queue: queue.name, steps: lost })
      return reply
    })
  }
  return { replies: [replierFor(waitForSteps, withQueue(state, replyToParent))], tasks: {} }
}
