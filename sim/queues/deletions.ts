/** Tells `queue.set` where its namesake was deleted, as server/queues/deletions.ts does, but from the full order. */
import type { Application, Service } from '../../src/protocol/service.ts'
import { deletionQuestionIn } from '../../src/services/queues/deletions.ts'
import type { Cluster, SimServer } from '../cluster/types.ts'

function findDeletion({ check }: Cluster, queue: string, channel: string, upTo: number): number {
  let current: unknown = null
  let deletedAt = 0
  for (let n = 1; n <= upTo; n++) {
    const line = check.lines.get(n)
    if (line?.log !== 'queues' || line.skipped !== null || line.body.queue !== queue) continue
    if (line.body.op === 'set') current = line.body.channel ?? queue
    if (line.body.op === 'delete' && current === channel) deletedAt = n
  }
  return deletedAt
}

export function withDeletions<State>(app: Application<State>, cluster: Cluster, server: SimServer): Application<State> {
  const service = app.services.get('queue.set')
  if (service === undefined || !('log' in service)) return app
  const prepare: typeof service.prepare = (...given) => {
    const prepared = service.prepare(...given)
    const question = 'data' in prepared ? deletionQuestionIn(prepared.data) : undefined
    question?.confirm(findDeletion(cluster, question.queue, question.channel, server.replica!.position))
    return question === undefined ? prepared : service.prepare(...given)
  }
  const services = new Map<string, Service<State>>(app.services).set(service.name, { ...service, prepare })
  return { ...app, services }
}
