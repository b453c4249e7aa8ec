import type { QueueOverview } from '../../queues/types.ts'
import { request } from '../api.ts'
import { learnNames } from '../queue-names.ts'

export type { QueueOverview, SeenQueue, Totals } from '../../queues/types.ts'

export const readQueues = (query: Record<string, string>): Promise<QueueOverview> =>
  request<QueueOverview>(`/queues?${new URLSearchParams(query)}`).then(learnNames)

/** A queue for each of these channels that has one. */
export async function readQueuesOf(channels: string[]): Promise<Map<string, string>> {
  const query = new URLSearchParams(channels.map((channel) => ['channel', channel]))
  return new Map(channels.length === 0 ? [] : await request<[string, string][]>(`/queues/of?${query}`))
}
