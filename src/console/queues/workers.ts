/** Takes the census of the queues that a browser shows, from the servers and listeners that the console knows. */
import { isDoneWithin } from '../../platform/base/done-within.ts'
import { shared } from '../../platform/base/shared.ts'
import { readAmqp } from '../../platform/net/ask-listener.ts'
import { type Completed, LISTED_CONSUMERS, takeCensus } from '../../platform/net/census.ts'
import type { AmqpReport } from '../../protocol/console/amqp.ts'
import type { JudgedQueue } from '../../services/queues/troubles/list.ts'
import { withListeners } from '../operate/amqp.ts'
import type { Processes } from '../watch/processes.ts'
import type { KeptRoster } from '../watch/roster.ts'
import { at } from '../watch/servers.ts'

/** People need the queues most while a process hangs, so they do not wait longer for its workers. */
const WAIT_MS = 1000

export type CompleteWorkers = <View extends JudgedQueue>(queues: View[]) => Promise<Completed<View>[]>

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
  return async (queues) => {
    if (queues.length === 0) return queues
    const servers = roster.last.servers.map(({ alive, peer }) => (alive && peer !== null ? at(peer, WAIT_MS) : null))
    return takeCensus(queues, servers, readConsumers())
  }
}
