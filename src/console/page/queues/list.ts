import type { QueuePage } from '../../../services/queues/reads/reads.ts'
import { ApiError, call } from '../api.ts'
import type { Answer } from '../reading.tsx'
import { t } from '../words.ts'
import { isUnattended, record } from './samples.ts'

/** `unattended` means that it has jobs for a worker, and that no worker comes. */
export type SeenQueue = QueuePage['queues'][number] & { unattended: boolean }

/** Reads all queues, a hundred with each request. @param only the name of the one queue that is wanted */
export async function readQueues(only?: string): Promise<Answer & { queues: SeenQueue[] }> {
  const views: QueuePage['queues'] = []
  let stale = false
  let after: string | null = null
  do {
    const page: Answer & QueuePage = await call('queues', { after, queue: only, details: true })
    if (!Array.isArray(page.queues))
      throw new ApiError('unknown_service', t('a plug-in has replaced the queues', 'um plug-in substituiu as filas'))
    views.push(...page.queues)
    stale ||= page.stale === true
    after = page.next
  } while (typeof after === 'string')
  // While the servers are in trouble, no worker can get a job.
  if (!stale) record(views, only === undefined)
  return { queues: views.map((view) => ({ ...view, unattended: !stale && isUnattended(view) })), stale }
}
