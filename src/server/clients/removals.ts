/** Writes to the audit log which key has deleted a queue or dropped jobs. */
import type { Audit } from '../../platform/logger/audit.ts'
import { isOfPlugin } from '../../protocol/plugin.ts'
import type { Application } from '../../protocol/service.ts'
import { deleteQueue, drop } from '../../services/queues/manage.ts'
import type { Batch } from './replies.ts'

/** Call it with each batch that has all its answers. */
export function auditRemovals(audit: Audit, { services }: Application, { requests, answers, caller }: Batch): void {
  for (let index = 0; index < requests.length; index++) {
    const { service, data } = requests[index]!
    if (service !== deleteQueue.name && service !== drop.name) continue
    if ('refusal' in answers[index]! || isOfPlugin(services.get(service))) continue
    const who = caller === undefined ? 'a client without a key of its own' : `key ${caller.key}`
    const [queue, fields] = [JSON.stringify(data.queue), { key: caller?.key }]
    if (service === deleteQueue.name) audit('queue_deleted', `${who} deleted queue ${queue}`, fields)
    else {
      const { size } = new Set(data.jobs as number[])
      audit('jobs_dropped', `${who} dropped ${size} job${size === 1 ? '' : 's'} of queue ${queue}`, fields)
    }
  }
}
