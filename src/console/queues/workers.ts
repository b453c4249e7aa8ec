/**
 * Completes the `workers` of the queues that a browser shows. The server that has listed the queues knows neither the
 * workers that wait at other servers, nor whether the listener has consumers.
 */
import { isDoneWithin } from '../../platform/base/done-within.ts'
import { shared } from '../../platform/base/shared.ts'
import { askServerStatus } from '../../platform/net/ask.ts'
import { readAmqp } from '../../platform/net/ask-listener.ts'
import type { AmqpReport } from '../../protocol/console/amqp.ts'
import { addWorkers, LISTED_CONSUMERS, withConsumers } from '../../services/queues/troubles/workers.ts'
import type { QueueView } from '../../services/queues/view.ts'
import { withListeners } from '../operate/amqp.ts'
import type { Processes } from '../watch/processes.ts'
import type { KeptRoster } from '../watch/roster.ts'
import { at } from '../watch/servers.ts'

/** People need the queues most while a process hangs, so they do not wait longer for its workers. */
const WAIT_MS = 1000

export type CompleteWorkers = <View extends QueueView>(queues: View[]) => Promise<View[]>

export function createWorkerCensus(processes: Processes, roster: KeptRoster): CompleteWorkers {
  const query = { lists: 'consumers', limit: String(LISTED_CONSUMERS) }
  const askListener = shared(() =>
    withListeners(processes, (urls) => readAmqp(urls, query, processes.token)).catch(() => null),
  )
  const readConsumers = async (): Promise<AmqpReport | null> => {
    const asked = askListener()
    const report = (await isDoneWithin(asked, WAIT_MS)) ? await asked : null
    return report?.state === 'active' ? report : null
  }
  const readWaiting = (queues: string[]): Promise<(string[][] | undefined)[]> =>
    Promise.all(
      roster.last.servers.map(async ({ alive, peer }) =>
        alive && peer !== null
          ? (await askServerStatus(at(peer, WAIT_MS), { workers_of: queues }))?.waitingWorkers
          : undefined,
      ),
    )
  return async (queues) => {
    if (queues.length === 0) return queues
    const [report, ofServers] = await Promise.all([readConsumers(), readWaiting(queues.map(({ queue }) => queue))])
    const completed = queues.map((view, index) => {
      const waiting = ofServers.flatMap((ofServer) => ofServer?.[index] ?? [])
      return { ...view, workers: addWorkers(view.workers, waiting) }
    })
    return withConsumers(completed, report)
  }
}
