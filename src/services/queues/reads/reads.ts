/**
 * The services that only read queues and jobs: `queues`, `queue.jobs`, `queue:search`, `queue:dead` and `queue.job`.
 * Each validates its request, checks the rights of the client's key, and answers from the state in memory. Results,
 * errors, payloads and histories are only in the files, so the server completes most of these replies; a comment in
 * each service says where. The comments marked `@contract` become the reference manual.
 */

import { z } from 'zod'
import { quote, refuse } from '../../../protocol/errors.ts'
import { LIMITS } from '../../../protocol/limits.ts'
import { allows, isOfUser, noRight, type Rights } from '../../../protocol/rights.ts'
import type { Refused } from '../../../protocol/service.ts'
import { isDeclaredChannel } from '../../declared.ts'
import { NOTHING, readService } from '../../define.ts'
import { checked, name, omissible, oneOf, optional, optionalText } from '../../schema.ts'
import { sortedNames } from '../activity.ts'
import { mayBeInBacklog } from '../backlog.ts'
import { findDedupe } from '../dedupe-names.ts'
import { isBehind } from '../feed.ts'
import { findQueue, flag, jobField, lacksQueue, largeField, queueField, waitField } from '../fields.ts'
import { keyOf } from '../message.ts'
import { headOf, viewForListener } from '../request-hooks.ts'
import { BLOCKED, DEAD, type Queue, type QueueState, TIMED } from '../types.ts'
import type { DeadPage, FinishedJob, FoundPage, ListenerView, QueueDetails } from '../view.ts'
import { OPEN_STATES, type OpenJob, type OpenState, type QueueView, viewJob, viewQueue } from '../view.ts'
import { detailsOf, untakenLarge } from './details.ts'
import { OLDER } from './finished.ts'
import type { JobHistory } from './job-history.ts'
import { fold } from './matching.ts'

/**
 * This many queues with all their workers fit into one network frame, and so do this many jobs with their errors.
 *
 * A *channel* is a stream of messages, and a *queue* turns the messages of one channel into jobs, which are *open*
 * until they are done or dropped. A queue *loads* only some jobs into memory; the rest are its *backlog* on disk. The
 * *listener* is the process that serves AMQP clients. In each service, `needs` names the rights that the key must have.
 */
const MAX_PAGE_ITEMS = 100
/** These also fit into a frame. An AMQP listener that becomes active reads all queues, so it gets larger pages. */
const LISTENER_PAGE = { queues: 500, workers: 2000 }
const limitField = (items: string) =>
  optional(1, LIMITS.historyItems, `the maximum number of ${items}; a page has at most ${MAX_PAGE_ITEMS}`)
/** @internal */
export const pageSize = (limit: number | null | undefined): number => Math.min(limit ?? MAX_PAGE_ITEMS, MAX_PAGE_ITEMS)

export type QueuePage = {
  queues: (QueueView & QueueDetails & Partial<ListenerView>)[]
  next: string | null
  entries: number
  /** With `details`: the feature level in force. */
  level?: number
  /** With `details`: always true, because an error may have a stack trace. */
  stacks?: boolean
}

/**
 * @contract queues
 * A queue's `n` is the position at which it was created, which distinguishes it from a deleted queue of the same name.
 * `held_by` is a dead job that blocks other jobs. `counted` is false until a queue that starts in the past has read all
 * older messages. `entries` is the number of unpacked jobs in memory. A limited key sees only the queues that it
 * may read. `untaken_large` is the next job, if it is large and no worker has taken it for 5 s.
 * `held_keys` counts the keys that a [postponement](queues.md#postponing) holds.
 *
 * `parked` and `diverged` count those of the `delayed` jobs that are [workflows](workflows.md#rules) in these states.
 *
 * `workers` lists up to 32 workers that were active in the last minute, or within `lease_ms` if that is longer.
 * With `details`, it also has those that wait for a job at the server that answers, and is empty during `no_worker`.
 *
 * With `details`, a queue has its `oldest_lease`. If jobs are ready, `limited_by` names the setting that blocks them.
 * If no setting does and there is no lease, `untaken_ms` is the time for which no worker has asked for them.
 * Each of its [`troubles`](../operate/monitoring.md#queues-in-trouble) has a `kind`, and `since` in Unix ms.
 * With `at_least`, it may be older.
 *
 * With `listener`, a queue has five more fields. `ready` counts the waiting jobs, including those in overdue leases of
 * native workers, but not those in the term's leases. `head` is the first ready job, or 0. `changed` is the position of
 * the queue's last event. `lease` is the lease of the last take with a `turn` if it still has jobs, or 0. `used` is
 * whether `if_unused` would keep the queue, or nil if the queue was never watched. A queue on the channel of an AMQP
 * queue also has `declared: true`. A page may then have 500.
 */
export const listQueues = readService({
  // `replyToQueues` in server/queues/read-replies.ts completes `oldest_lease` from the files, and adds `troubles`.
  name: 'queues',
  summary: 'The queues, with their settings and the numbers of their jobs, in pages.',
  schema: z.object({
    limit: limitField('queues'),
    after: omissible(name('after', 'the value of `next` in the previous page')),
    queue: omissible(name('queue', 'only this queue')),
    details: flag('whether each queue says why its jobs wait, and how old its oldest lease is'),
    listener: flag('whether each queue has what a listener needs to follow it'),
  }),
  needs: NOTHING,
  read({ limit, after, queue: only, details, listener }, state: QueueState, now, rights): { data: QueuePage } {
    const allQueues = state.queues
    const candidates = only == null ? sortedNames(allQueues) : [findQueue(state, only)?.name ?? []].flat()
    const isShown = (queueName: string): boolean =>
      rights === undefined ||
      allows(rights, 'read', queueName) ||
      (isOfUser(rights) && allows(rights, 'manage', queueName))
    const maxQueues = listener && limit != null ? Math.min(limit, LISTENER_PAGE.queues) : pageSize(limit)
    const names: string[] = []
    for (const queueName of candidates)
      if ((after == null || queueName > after) && isShown(queueName) && names.push(queueName) > maxQueues) break
    // A listener's large page fits into a frame only if its queues list few workers; otherwise it gets the usual size.
    const workers = names.reduce((sum, queueName) => sum + allQueues.byName.get(queueName)!.workers.size, 0)
    const page = names.slice(0, workers > LISTENER_PAGE.workers ? pageSize(limit) : maxQueues)
    const queues = page.map((queueName) => {
      const queue = allQueues.byName.get(queueName)!
      // Spreading takes several times as long, and a listener that takes over reads all queues.
      const view = Object.assign({}, viewQueue(queue, now), listener ? viewForListener(queue, now) : {})
      if (listener && isDeclaredChannel(state, queue.channel.name)) Object.assign(view, { declared: true })
      return Object.assign(view, untakenLarge(queue, view, now), details ? detailsOf(queue, view, now) : {})
    })
    const data = { queues, next: names.length > page.length ? page.at(-1)! : null, entries: allQueues.entries }
    return { data: details ? { ...data, level: state.level, stacks: true } : data }
  },
})

/** A page ends early, with `next`, when this many jobs have been visited for it. */
const MAX_JOBS_VISITED = 25_000
/** The size of a page for which the server reads the jobs' messages, each of which may have a quarter of a megabyte. */
const MAX_JOBS_READ = 25

export type PageRequest = {
  [Field in 'previews' | 'meta' | 'finished' | 'parked' | 'diverged' | 'plain']?: boolean | null | undefined
} & {
  limit?: number | null | undefined
  after?: number | null | undefined
  state?: OpenState | null | undefined
  key?: string | null | undefined
}

export const jobsInPage = ({ limit, previews, meta, finished }: PageRequest): number =>
  Math.min(pageSize(limit), previews || meta || finished ? MAX_JOBS_READ : MAX_PAGE_ITEMS)

/** With `finished`, `jobs` is empty, and the server adds the last two fields. */
export type JobPage = { jobs: OpenJob[]; next: number | null; finished?: FinishedJob[]; older?: string | null }

/**
 * @contract queue.jobs
 * The list `finished` omits purged jobs. A workflow has its `id`. A page of either list may be short or empty although
 * another page follows. A page also ends early when its jobs' `meta` reaches 512 KiB.
 *
 * A `preview` has the first 200 characters of the payload. For `previews` and `meta`, a limited key also needs `--read`
 * for the queue's channel.
 */
export const listJobs = readService({
  // `replyToJobs` in server/queues/read-replies.ts completes the page from the files.
  name: 'queue.jobs',
  summary: 'The open jobs of a queue, oldest first, in pages.',
  largeReplies: true,
  schema: z
    .object({
      queue: queueField,
      state: oneOf(OPEN_STATES, 'only jobs in this state'),
      limit: limitField('jobs'),
      after: optional(
        0,
        Number.MAX_SAFE_INTEGER,
        'only jobs with a higher number, such as `next` of the previous page',
      ),
      previews: flag(`whether each job has the beginning of its payload; a page then has at most ${MAX_JOBS_READ}`),
      finished: flag('whether to list done and dropped jobs instead, newest first'),
      older: optionalText(20, 'with finished: the value of `older` in the previous page').refine(
        (older) => older == null || OLDER.test(older),
        'must be the value of `older` in the previous page',
      ),
      meta: flag(`whether each open job has its meta; a page then has at most ${MAX_JOBS_READ}`),
      head: flag('whether to list only the job handed out next; `next` is 0 while that loads'),
      bodies: flag('with previews: whether a JSON body from AMQP is shown as JSON, not quoted'),
      parked: flag('whether to list only parked jobs'),
      diverged: flag('whether to list only workflows that left their recorded path'),
      key: optionalText(LIMITS.keyLength, 'only jobs with this key'),
      plain: flag('whether to omit parked and diverged jobs'),
    })
    .refine(({ finished, state, after }) => !finished || (state ?? after) == null, 'finished takes no state or after')
    .refine(({ finished, parked }) => !finished || !parked, 'give either finished or parked')
    .refine(({ finished, diverged }) => !finished || !diverged, 'give either finished or diverged')
    .refine(({ finished, older }) => finished || older == null, 'older needs finished'),
  // Previews and `meta` are parts of the channel's messages, so they need the right to read the channel too.
  needs: ({ queue, previews, meta }, state: QueueState) => ({
    read: previews || meta ? [queue, findQueue(state, queue)?.channel.name ?? queue] : [queue],
  }),
  read(request, state: QueueState, now, rights): { data: JobPage } | Refused {
    const queue = findQueue(state, request.queue)
    if (queue === undefined) return lacksQueue(request.queue)
    const refused = request.previews || request.meta ? checkReadsPayloads(queue, rights) : null
    if (refused !== null) return refused
    // Finished jobs are only in the files, so the server fills this page.
    if (request.finished) return { data: { jobs: [], next: null } }
    if (request.head) {
      const head = headOf(queue, now)
      return { data: { jobs: head ? [viewJob(queue, head, now)] : [], next: !head && isBehind(queue) ? 0 : null } }
    }
    return { data: pageOfLoaded(queue, request, now) }
  },
})

/** For each state that clients see, the tables of packed jobs (idle ones stored as compact rows) that may have it. */
const PACKED_IN = { waiting: [TIMED, BLOCKED], delayed: [TIMED], leased: [], dead: [DEAD] } as const

function isOfWantedKind(job: OpenJob, { parked, diverged, plain }: PageRequest): boolean {
  if (job.diverged) return !parked && !plain
  return job.parked === undefined ? !parked && !diverged : !diverged && !plain
}

/** @internal */
export function pageOfLoaded(queue: Queue, request: PageRequest, now: number): JobPage {
  const jobs: OpenJob[] = []
  let visited = 0
  let last = 0
  const key = keyOf(request.key)
  for (const n of queue.jobs.numbersAfter(request.after ?? 0, request.state ? PACKED_IN[request.state] : undefined)) {
    const job = queue.jobs.get(n)
    const jobView = job && (key === 0 || job.key === key) ? viewJob(queue, job, now) : undefined
    const hasState = jobView !== undefined && (request.state == null || jobView.state === request.state)
    const isWanted = hasState && isOfWantedKind(jobView, request)
    if (visited++ === MAX_JOBS_VISITED || (isWanted && jobs.length === jobsInPage(request))) return { jobs, next: last }
    if (isWanted) jobs.push(jobView)
    last = n
  }
  return { jobs, next: null }
}

/**
 * Checks the right to read payloads again: a service's `needs` may have seen an earlier state, in which the queue was
 * missing or had another channel.
 * @internal
 */
export function checkReadsPayloads({ channel }: Queue, rights: Rights | undefined): Refused | null {
  if (rights === undefined || allows(rights, 'read', channel.name)) return null
  return { refusal: noRight(`the key lacks the right --read for ${JSON.stringify(channel.name)}`) }
}

const MAX_SEARCH_LENGTH = 200

const searchField = checked((text) =>
  typeof text === 'string' && text.length <= MAX_SEARCH_LENGTH && fold(text).trim() !== ''
    ? null
    : refuse('bad_request', `text: must be a word or phrase of up to ${MAX_SEARCH_LENGTH} characters`),
).describe(`what to find; up to ${MAX_SEARCH_LENGTH} characters`)

/**
 * @contract queue:search
 * The search covers open jobs, the whole backlog, and the finished jobs that are neither erased nor expired. It ignores
 * case, accents and JSON escapes, and reads bytes as UTF-8. Of a payload above 256 KiB, it sees the first 200
 * characters. It sees `key`, `dedupe`, `meta` and the errors of all attempts, but no stacks or results.
 *
 * A page reads about 4 MiB and has up to 25 jobs, so it may be empty although another follows. `searched` rises from 0
 * to 1. A job that matches several times may be in several pages. Its `error` is the one that matches, or its last.
 * A limited key also needs `--read` for the queue's channel.
 */
export const searchJobs = readService({
  // server/queues/search.ts fills the page.
  name: 'queue:search',
  summary: 'The jobs with a text in their message or in an error, newest match first, in pages.',
  largeReplies: true,
  schema: z.object({
    queue: queueField,
    text: searchField,
    before: optionalText(31, 'the value of `next` in the previous page').refine(
      (before) => before == null || /^\d{1,15}\.\d{1,15}$/.test(before),
      'must be the value of `next` in the previous page',
    ),
  }),
  needs: ({ queue }, state: QueueState) => ({ read: [queue, findQueue(state, queue)?.channel.name ?? queue] }),
  read(request, state: QueueState, _, rights): { data: FoundPage } | Refused {
    const queue = findQueue(state, request.queue)
    if (queue === undefined) return lacksQueue(request.queue)
    return checkReadsPayloads(queue, rights) ?? { data: { jobs: [], next: null, searched: 1 } }
  },
})

/**
 * @contract queue:dead
 * Errors that differ only in numbers, ids and mail addresses share a `pattern`, and have the same `group` in all pages.
 * Status and exit codes stay in the pattern.
 * `error` is that of the group's first job. A page has up to 1,000 jobs, and may be empty although another follows. To
 * act on a group, send its `jobs` and the page's `dead_since` to `queue.retry` or `queue.drop`.
 */
export const groupDead = readService({
  // server/queues/dead-groups.ts fills the page.
  name: 'queue:dead',
  summary: 'The dead jobs of a queue, grouped by their errors, in pages.',
  largeReplies: true,
  schema: z.object({
    queue: queueField,
    after: optional(0, Number.MAX_SAFE_INTEGER, 'the value of `next` in the previous page'),
  }),
  needs: ({ queue }) => ({ read: [queue] }),
  read: ({ queue }, state: QueueState): { data: DeadPage } | Refused =>
    findQueue(state, queue) === undefined ? lacksQueue(queue) : { data: { groups: [], dead_since: 0, next: null } },
})

export const noJob = (queue: string, n: number): string => `queue ${quote(queue)} has no job ${n}`

/**
 * @contract queue.job
 * `history` has the job's last 100 outcomes. For a leased job, `since`, `until` and `worker` describe the lease.
 * `behind` is the number of the job for which this job waits. `key_held_until` is the end of a
 * [hold](queues.md#postponing) on its key. In `history`, a postponement is `released` with a `due`.
 *
 * A parked job is `delayed`, and `parked` says since when. `waits_for` has up to 10 of its open waits and steps; in
 * `queue.jobs`, up to 3.
 *
 * With `content`, `item` is missing if the message has expired, or the key lacks `--read` for the queue's channel.
 *
 * With `steps_after: 0`, the server searches for the job's [steps](workflows.md#steps). One request reads at most about
 * 16 MiB of messages, and finds up to 100 steps. Send `steps.after` as `steps_after` to continue, or to get newer
 * steps. A limited key gets only the steps that it may read. For `item`, it also needs `--read` for the queue's
 * channel.
 *
 * With `timeline_after: 0`, an open or closed workflow has a `timeline`. Its `events` are the attempts of its runs, the
 * beginnings of its sleeps and waits, the arrivals of signals, its deadline, its cancellation and its rewinds. A page
 * has about 25; send `timeline.next` as `timeline_after` for the next. An event has its value in `result`; one above
 * 256 KiB is only described, in `large`. Its `outcome` is set if it has timed out or was cancelled. Each page also has
 * up to 10 of the `failed_runs`, the `missed_waits` and, while the workflow is open, the `failed_steps`.
 */
export const readJob = readService({
  // `replyToJob` in server/queues/read-replies.ts adds the job's history from the files, and may park the request.
  name: 'queue.job',
  summary: 'The state of a job, with its result or its last error, and all its attempts.',
  largeReplies: true,
  schema: z
    .object({
      queue: queueField,
      n: omissible(jobField),
      dedupe: optionalText(LIMITS.keyLength, "instead of n: the sender's name for the job"),
      wait_ms: waitField('until the job is done, dead or dropped'),
      steps_after: optional(0, Number.MAX_SAFE_INTEGER, 'look for its steps after this position; begin with 0'),
      large: largeField,
      item: flag("whether an open job has its message, as in `history`, even if its channel's policy has passed it"),
      content: flag('whether `item` has the message of an open or closed job, if the key may read it'),
      timeline_after: optional(
        0,
        Number.MAX_SAFE_INTEGER,
        "list a workflow's events after this position; begin with 0",
      ),
    })
    .refine(({ n, dedupe }) => (n == null) !== (dedupe == null), 'give either n or dedupe'),
  needs: ({ queue }) => ({ read: [queue] }),
  read(request, state: QueueState, now, rights) {
    const queue = findQueue(state, request.queue)
    if (queue === undefined) return lacksQueue(request.queue)
    const refused = request.item ? checkReadsPayloads(queue, rights) : null
    if (refused !== null) return refused
    const n = request.n ?? findDedupe(state.queues, queue.channel.name, request.dedupe!)
    if (n === 0)
      return {
        refusal: refuse(
          'not_found',
          `queue ${quote(queue.name)} knows no job with the ${queue.isWorkflow ? 'id' : 'dedupe'} ${quote(request.dedupe)}`,
        ),
      }
    return { data: seeJob(queue, n, now) }
  },
})

/** What the state knows of a job. */
export function seeJob(queue: Queue, n: number, now: number): JobHistory {
  const job = queue.jobs.get(n)
  const channel = queue.channel.name
  // For a job that is not in memory, only the files can tell whether there is such a job, and how it was closed.
  if (job === undefined) {
    const state = mayBeInBacklog(queue, n) ? 'waiting' : 'done'
    return { n, channel, state, attempt: 0 } as JobHistory
  }
  // A reply has a timestamp of its own.
  const { timestamp: _, ...jobView } = viewJob(queue, job, now)
  return { ...jobView, channel, history: [] }
}

/** Whether an answer of `queue.job` is about a job that was not in memory. Its state is then only a guess. */
export const isGuess = (jobView: JobHistory): boolean => jobView.history === undefined
