/** Questions about queues and jobs. The server adds what only the files have: results, errors and a job's story. */

import { z } from 'zod'
import { quote, refuse } from '../../protocol/errors.ts'
import { LIMITS } from '../../protocol/limits.ts'
import { allows } from '../../protocol/rights.ts'
import { NOTHING, readService } from '../define.ts'
import { name, omissible, oneOf, optional, optionalText } from '../schema.ts'
import { findDedupe } from './feed.ts'
import { findQueue, jobField, lacksQueue, queueField, waitField } from './fields.ts'
import type { JobStory } from './story.ts'
import type { QueueState } from './types.ts'
import { OPEN_STATES, type OpenJob, viewJob, viewQueue } from './view.ts'

/** So many queues with all their workers fit into a frame, and so many jobs with their errors. */
const MOST_IN_PAGE = 100
const limitField = (what: string) =>
  optional(1, LIMITS.historyItems, `the maximum number of ${what}; a page has at most ${MOST_IN_PAGE}`)
const pageSize = (limit: number | null | undefined): number => Math.min(limit ?? MOST_IN_PAGE, MOST_IN_PAGE)

export const listQueues = readService({
  name: 'queues',
  summary: 'The queues, with their settings and the numbers of their jobs, in pages.',
  schema: z.object({
    limit: limitField('queues'),
    after: omissible(name('after', 'the value of `next` in the previous page')),
  }),
  needs: NOTHING,
  read({ limit, after }, { queues: all }: QueueState, now, rights) {
    const isShown = (one: string): boolean => rights === undefined || allows(rights, 'read', one)
    const names = [...all.byName.keys()].filter((one) => (after == null || one > after) && isShown(one)).sort()
    const page = names.slice(0, pageSize(limit))
    const queues = page.map((one) => viewQueue(all.byName.get(one)!, now))
    return { data: { queues, next: names.length > page.length ? page.at(-1)! : null, entries: all.entries } }
  },
})

/** A page that has looked at so many jobs ends early, with `next`. */
const MOST_LOOKS = 25_000

export const listJobs = readService({
  name: 'queue.jobs',
  summary: 'The open jobs of a queue, oldest first, in pages. The far end of a long backlog is not listed.',
  largeReplies: true,
  schema: z.object({
    queue: queueField,
    state: oneOf(OPEN_STATES, 'only jobs in this state'),
    limit: limitField('jobs'),
    after: optional(0, Number.MAX_SAFE_INTEGER, 'only jobs with a higher number, such as `next` of the previous page'),
  }),
  needs: ({ queue }) => ({ read: [queue] }),
  read(request, state: QueueState, now) {
    const queue = findQueue(state, request.queue)
    if (queue === undefined) return lacksQueue(request.queue)
    const jobs: OpenJob[] = []
    let [looks, last] = [0, 0]
    for (const n of queue.jobs.numbersAfter(request.after ?? 0)) {
      const job = queue.jobs.get(n)
      const seen = job && viewJob(queue, job, now)
      const isWanted = seen !== undefined && (request.state == null || seen.state === request.state)
      if (looks++ === MOST_LOOKS || (isWanted && jobs.length === pageSize(request.limit)))
        return { data: { jobs, next: last as number | null } }
      if (isWanted) jobs.push(seen)
      last = n
    }
    return { data: { jobs, next: null } }
  },
})

export const noJob = (queue: string, n: number): string => `queue ${quote(queue)} has no job ${n}`

export const readJob = readService({
  name: 'queue.job',
  summary: 'The state of a job, with its result or its last error, and all its attempts.',
  largeReplies: true,
  schema: z
    .object({
      queue: queueField,
      n: omissible(jobField),
      dedupe: optionalText(LIMITS.keyLength, "instead of n: the sender's name for the job"),
      wait_ms: waitField('until the job is done, dead or dropped'),
    })
    .refine(({ n, dedupe }) => (n == null) !== (dedupe == null), 'give either n or dedupe'),
  needs: ({ queue }) => ({ read: [queue] }),
  read(request, state: QueueState, now) {
    const queue = findQueue(state, request.queue)
    if (queue === undefined) return lacksQueue(request.queue)
    const n = request.n ?? findDedupe(state.queues, queue.channel.name, request.dedupe!)
    if (n === 0)
      return {
        refusal: refuse(
          'not_found',
          `queue ${quote(queue.name)} knows no job with the dedupe ${quote(request.dedupe)}`,
        ),
      }
    const job = queue.jobs.get(n)
    const channel = queue.channel.name
    // For a job that is not in memory, only the files can tell whether there is such a job, and how it was closed.
    if (job === undefined)
      return { data: { n, channel, state: n > queue.loaded ? 'waiting' : 'done', attempt: 0 } as JobStory }
    // A reply has a timestamp of its own.
    const { timestamp: _, ...seen } = viewJob(queue, job, now)
    return { data: { ...seen, channel, history: [] } as JobStory }
  },
})

/** Whether an answer of `queue.job` is about a job that was not in memory. Its state is then only a guess. */
export const isGuess = (seen: JobStory): boolean => seen.history === undefined
