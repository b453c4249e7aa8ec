/** Writes to the audit log which key has deleted a queue or a channel, or dropped jobs. */

import type { Audit } from '../../platform/logger/audit.ts'
import { isRetriable } from '../../protocol/errors.ts'
import { LIMITS } from '../../protocol/limits.ts'
import { isOfPlugin } from '../../protocol/plugin.ts'
import type { Application } from '../../protocol/service.ts'
import { deleteQueue, drop } from '../../services/queues/manage.ts'
import { purge } from '../../services/queues/purge.ts'
import { deleteChannel } from '../../services/storage/delete-channel.ts'
import type { Batch } from './replies.ts'

const REMOVALS = new Set<string>([deleteQueue, deleteChannel, drop, purge].map(({ name }) => name))

/** A request may have timed out before anybody has checked it. */
const nameOf = (name: unknown): string => (typeof name === 'string' ? name.slice(0, LIMITS.nameLength) : '')

/** Call it with each batch that has all its answers. */
export function auditRemovals(audit: Audit, { services }: Application, { requests, answers, caller }: Batch): void {
  for (let index = 0; index < requests.length; index++) {
    const { service, data } = requests[index]!
    if (!REMOVALS.has(service)) continue
    const answer = answers[index]!
    // A request that has timed out may still take effect.
    const isUncertain = 'refusal' in answer && isRetriable(answer.refusal.code)
    if (('refusal' in answer && !isUncertain) || isOfPlugin(services.get(service))) continue
    const nameless = data.term == null ? 'a client without a key of its own' : 'the AMQP listener'
    const who = caller === undefined ? nameless : `key ${caller.key}`
    const [queue, fields] = [JSON.stringify(nameOf(data.queue)), { key: caller?.key }]
    const did = isUncertain ? `${who} may have` : who
    if (service === deleteQueue.name) audit('queue_deleted', `${did} deleted queue ${queue}`, fields)
    else if (service === deleteChannel.name)
      audit('channel_deleted', `${did} deleted channel ${JSON.stringify(nameOf(data.channel))}`, fields)
    else if (service === purge.name) audit('jobs_dropped', `${did} purged queue ${queue}`, fields)
    else {
      const { size } = new Set([data.jobs, data.ids].find(Array.isArray))
      audit('jobs_dropped', `${did} dropped ${size} job${size === 1 ? '' : 's'} of queue ${queue}`, fields)
    }
  }
}
