/** Corrects the `workers` of queues, which the replicated state knows only by the jobs that they have got. */
import type { AmqpReport } from '../../../protocol/console/amqp.ts'
import type { QueueView } from '../view.ts'

/** The number of consumers that the console and the commands ask the listener for. */
export const LISTED_CONSUMERS = 2000

export const addWorkers = (workers: readonly string[], more: readonly string[]): string[] =>
  [...new Set([...workers, ...more])].sort()

/**
 * The listener takes jobs under its own name. This lists it for exactly those queues that have consumers.
 * @param report with the list `consumers`; null if no active listener has answered
 */
export function withConsumers<View extends QueueView>(queues: View[], report: AmqpReport | null): View[] {
  if (report?.consumers === undefined) return queues
  const { listener, consumers } = report
  const consumed = new Set(consumers.items.map(({ native }) => native))
  const isWhole = consumers.total === consumers.items.length
  return queues.map((view) => {
    if (consumed.has(view.queue)) return { ...view, workers: addWorkers(view.workers, [listener]) }
    return isWhole ? { ...view, workers: view.workers.filter((worker) => worker !== listener) } : view
  })
}
