/** Implements `list` of `client.workflow(name)`, which reads all pages of `queue.jobs`. */
import type { Data } from '../../../protocol/envelope.ts'
import { quote } from '../../../protocol/errors.ts'
import type { JobPage } from '../../../services/queues/reads/reads.ts'
import { checkOptions } from '../options.ts'
import type { Ask } from './step.ts'
import type { ListedWorkflow, ListOptions } from './types.ts'

const STATES = ['waiting', 'delayed', 'parked', 'diverged', 'leased', 'dead', 'done', 'dropped']

export async function listWorkflows(ask: Ask, options: ListOptions): Promise<ListedWorkflow[]> {
  checkOptions(options, ['state', 'key', 'limit'])
  const { state, key, limit = Number.POSITIVE_INFINITY } = options
  if (state !== undefined && !STATES.includes(state))
    throw new TypeError(`state must be one of ${STATES.join(', ')}, got ${quote(state)}`)
  if (!(typeof limit === 'number' && limit >= 1)) throw new TypeError(`limit must be at least 1, got ${quote(limit)}`)
  const isFinished = state === 'done' || state === 'dropped'
  const filter = isFinished
    ? { finished: true }
    : state === 'parked' || state === 'diverged'
      ? { [state]: true }
      : { state }
  const listed: ListedWorkflow[] = []
  for (let cursor: Data | null = {}; cursor !== null && listed.length < limit;) {
    const { jobs, next, finished = [], older } = (await ask('queue.jobs', { ...filter, key, ...cursor })) as JobPage
    listed.push(...jobs, ...finished.filter((job) => job.state === state))
    cursor = older != null ? { older } : next !== null ? { after: next } : null
  }
  return listed.slice(0, limit)
}
