import type { QueueView } from '../../../services/queues/view.ts'
import { ApiError, call } from '../api.ts'
import type { Answer } from '../reading.tsx'
import { t } from '../words.ts'

/** Reads all queues, which takes at most ten requests. */
export async function readQueues(): Promise<Answer & { queues: QueueView[] }> {
  const all = { queues: [] as QueueView[], stale: false }
  let after: string | null = null
  do {
    const page: Answer & { queues?: QueueView[]; next: string | null } = await call('queues', { after })
    if (!Array.isArray(page.queues))
      throw new ApiError('unknown_service', t('a plug-in has replaced the queues', 'um plug-in substituiu as filas'))
    all.queues.push(...page.queues)
    all.stale ||= page.stale === true
    after = page.next
  } while (typeof after === 'string')
  return all
}
