/** A handle's `get` and `counts`. */
import type { Data } from '../../protocol/envelope.ts'
import { quote } from '../../protocol/errors.ts'
import { CallError } from '../error.ts'
import type { FetchLarge } from '../large/calls.ts'
import { hasLarge } from '../large/replies.ts'
import { isGone } from '../large/transfer.ts'
import { InvalidValue } from '../large/value.ts'
import type { Ask } from './level.ts'
import { checkIsNotJob, checkOptions } from './options.ts'
import type { GetOptions, JobCounts } from './types.ts'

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
    const which = typeof job === 'object' ? { dedupe: job.dedupe } : { n: job }
    const {
      status: _status,
      timestamp: _timestamp,
      clock: _clock,
      item,
      ...found
    } = await ask('queue.job', { queue, ...which, ...content })
    return item == null ? found : { ...found, ...(await contentOf(item as Data, found, fetchLarge)) }
  } catch (error) {
    if (isMissingJob(error)) return undefined
    throw error
  }
}

/** @throws {TypeError} */
function wantsContent(options: GetOptions | undefined): boolean {
  // As the callback of `map`, `get` is passed an index.
  if (options == null || typeof options === 'number') return true
  checkOptions(options, ['content'])
  const content = options.content ?? true
  if (typeof content !== 'boolean') throw new TypeError(`content must be true or false, got ${quote(content)}`)
  return content
}

/** A large payload that cannot be read is left out, because the job's state is still of use. */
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

type Page = { queues: (JobCounts & { queue: string })[]; next: string | null }

export async function readCounts(ask: Ask, queue: string, after: string | null = null): Promise<JobCounts> {
  // Older servers ignore `queue`, and list all queues in pages.
  const { queues, next } = (await ask('queues', { queue, after })) as Page
  const found = queues.find((one) => one.queue.normalize() === queue.normalize())
  if (found !== undefined) {
    const { waiting, delayed, leased, dead, done, failed, dropped, parked } = found
    return { waiting, delayed, leased, dead, done, failed, dropped, ...(parked !== undefined && { parked }) }
  }
  // The refusal of this request says whether the queue or the right is missing. Otherwise the queue has just been made.
  if (next === null) await ask('queue.jobs', { queue, limit: 1 })
  return readCounts(ask, queue, next)
}
