/**
 * Implements two read-only methods of `client.queue(name)`. `readJob` is `get`, which returns the state and content of
 * one job, and fetches its payload separately if that is large. `readCounts` is `counts`, which returns the numbers of
 * the queue's jobs in each state.
 */
import type { Data } from '../../protocol/envelope.ts'
import { quote } from '../../protocol/errors.ts'
import { CallError } from '../error.ts'
import type { FetchLarge } from '../large/calls.ts'
import { hasLarge } from '../large/replies.ts'
import { isGone } from '../large/transfer.ts'
import { InvalidValue } from '../large/value.ts'
import { checkIsNotJob, checkOptions } from './options.ts'
import type { GetOptions, JobCounts } from './types.ts'

type Ask = (service: string, fields: Data) => Promise<Data>

const isMissingJob = (error: unknown): boolean =>
  error instanceof CallError && ['not_found', 'expired'].includes(error.code) && error.reason !== 'unknown_queue'

export async function readJob(
  ask: Ask,
  fetchLarge: FetchLarge,
  queue: string,
  job: number | { dedupe: string },
  options?: GetOptions,
): Promise<Data | undefined> {
  checkIsNotJob(job)
  if (typeof job === 'object') checkOptions(job, ['dedupe'])
  const content = wantsContent(options) ? { content: true } : {}
  try {
    const selector = typeof job === 'object' ? { dedupe: job.dedupe } : { n: job }
    const {
      status: _status,
      timestamp: _timestamp,
      clock: _clock,
      item,
      ...found
    } = await ask('queue.job', { queue, ...selector, ...content })
    return item == null ? found : { ...found, ...(await contentOf(item as Data, found, fetchLarge)) }
  } catch (error) {
    if (isMissingJob(error)) return undefined
    throw error
  }
}

/** @throws {TypeError} */
function wantsContent(options: GetOptions | undefined): boolean {
  // A number is tolerated, because `numbers.map(queue.get)` passes an index.
  if (options == null || typeof options === 'number') return true
  checkOptions(options, ['content'])
  const content = options.content ?? true
  if (typeof content !== 'boolean') throw new TypeError(`content must be true or false, got ${quote(content)}`)
  return content
}

/** Returns the job's payload, key and meta. A large payload that cannot be read is left out, and is no error. */
async function contentOf(item: Data, { n, channel }: Data, fetchLarge: FetchLarge): Promise<Data> {
  const content: Data = { payload: item.payload, key: item.key, meta: item.meta }
  try {
    if (hasLarge(item))
      content.payload = await fetchLarge({ n: n as number, channel: channel as string }, item.large, {})
  } catch (error) {
    if (!isGone(error) && !(error instanceof InvalidValue)) throw error
  }
  return Object.fromEntries(Object.entries(content).filter(([, value]) => value !== undefined))
}

export async function readCounts(ask: Ask, queue: string): Promise<JobCounts> {
  const [found] = (await ask('queues', { queue })).queues as JobCounts[]
  if (found !== undefined) {
    const { waiting, delayed, leased, dead, done, failed, dropped, parked } = found
    return { waiting, delayed, leased, dead, done, failed, dropped, ...(parked !== undefined && { parked }) }
  }
  // This request throws the right error: either the queue does not exist, or the access key lacks the right. If it
  // succeeds, the queue has just been created.
  await ask('queue.jobs', { queue, limit: 1 })
  return readCounts(ask, queue)
}
