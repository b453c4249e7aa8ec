/** Completes the answers to the reads of queues and jobs. */

import { type Data, isMap } from '../../protocol/envelope.ts'
import { quote, type Refusal, refuse } from '../../protocol/errors.ts'
import type { Park } from '../../protocol/park.ts'
import { isUnchosen, policyOf } from '../../protocol/storage.ts'
import { isDead } from '../../services/queues/attempts.ts'
import { viewInBacklog } from '../../services/queues/backlog.ts'
import { hasErased } from '../../services/queues/erased.ts'
import { hasLink } from '../../services/queues/job-hooks.ts'
import { QUEUES_LOG } from '../../services/queues/logs.ts'
import type { EndedJobs } from '../../services/queues/reads/job-history.ts'
import { isClosedIn, type JobHistory } from '../../services/queues/reads/job-history.ts'
import { readsOnlyOpen } from '../../services/queues/reads/only-open.ts'
import {
  checkReadsPayloads,
  groupDead,
  isGuess,
  type JobPage,
  jobsInPage,
  listJobs,
  listQueues,
  noJob,
  type QueuePage,
  readJob,
  searchJobs,
  seeJob,
} from '../../services/queues/reads/reads.ts'
import { readResults } from '../../services/queues/reads/results.ts'
import type { Queue } from '../../services/queues/types.ts'
import type { ServiceTypes } from '../../services/types.ts'
import { lowWaterMarkIn } from '../../store/compaction/manifest.ts'
import { answer, type ReplyTo } from '../clients/replies.ts'
import type { ServerContext } from '../context.ts'
import { Refused } from '../own-request.ts'
import {
  type Answering,
  type AnyServiceReplier,
  fieldsOf,
  type Replier,
  replierFor,
  waitOf,
  withQueue,
} from './answering.ts'
import { mayListBacklog, pageWithBacklog } from './backlog.ts'
import { floorOf, type KnownJob } from './completion.ts'
import { readDeadGroups } from './dead-groups.ts'
import { addIds, addWaitsFor, MAX_WAITS_LISTED, RunsUnderWay, TimelineCollector, withCurrentPayload } from './hooks.ts'
import { type AskedJob, completeResults } from './results.ts'
import { search } from './search.ts'
import type { QueueTasks, TaskHost } from './tasks.ts'

const KEEP_LONGER = '; to keep jobs longer, choose a retention policy, see CHANGELOG.md#finished-jobs'

const BEHIND = refuse('unavailable', 'this server may not know of the newest erasures; try again', 'uncertain')

export function createReadReplies(
  { time }: ServerContext,
  host: TaskHost,
  { troubles }: QueueTasks,
  { replyFromFiles, createLane }: Answering,
): AnyServiceReplier[] {
  const { state, files, position, completion, waking } = host
  // No other read waits behind an operator's long search.
  const replyFromScan = createLane()

  /** The lines that are gone do not say whether they were of this job. */
  const lacksJob = (queue: Queue, n: number, found: 'erased' | null): Refusal => {
    if (found === 'erased') return refuse('not_found', `job ${n} of queue ${quote(queue.name)} was erased`)
    const { name } = queue.channel
    const missing = noJob(queue.name, n)
    const floor = floorOf(files, name)
    const step = isUnchosen(policyOf(state.storage.policies, name)) ? KEEP_LONGER : ''
    if (n <= floor)
      return refuse('expired', `${missing} any more: its channel has expired up to position ${floor}${step}`)
    // A job's lines may expire before its message, which stays while another queue has not loaded it (K6).
    if (n <= lowWaterMarkIn(files.manifest(), QUEUES_LOG, name))
      return refuse('expired', `${missing} any more: the queue's own lines of that time have expired${step}`)
    const isLost = state.storage.losses?.some(({ gaps }) => gaps.some(({ last }) => n <= last))
    if (isLost) return refuse('not_found', `${missing}, or its lines were damaged and are lost`)
    return refuse('not_found', hasErased(state.storage) ? `${missing}, or its lines were erased` : missing)
  }

  const parkJobs = (replyTo: ReplyTo, queue: Queue, jobs: readonly number[]): Park | undefined =>
    waitOf(replyTo) === 0 ? undefined : waking.parkJobs(queue, jobs, waitOf(replyTo), time.agreed())

  const showsClosed = ({ batch }: ReplyTo, queue: Queue): boolean =>
    !readsOnlyOpen(state, queue.channel.name, batch.caller?.rights)

  const showsItem = (replyTo: ReplyTo, queue: Queue, job: JobHistory): boolean => {
    const { item, content } = fieldsOf(replyTo)
    if (isClosedIn(job) && !showsClosed(replyTo, queue)) return false
    if (content !== true) return item === true && !isClosedIn(job)
    // An expired message stays in the files for a while.
    const isKept = !isClosedIn(job) || job.n > floorOf(files, job.channel) || hasLink(state.queues, job.n)
    return isKept && checkReadsPayloads(queue, replyTo.batch.caller?.rights ?? undefined) === null
  }

  const timelineFor = (replyTo: ReplyTo, queue: Queue, n: number) => {
    const { timeline_after: after } = fieldsOf(replyTo)
    if (after == null || !queue.isWorkflow) return undefined
    // A queue of workflows has the name of its channel, so whoever may read the job may also read payloads.
    return new TimelineCollector(queue, n, Number(after), time.agreed())
  }

  const readingFor = ({ batch }: ReplyTo) => ({ completion, rights: batch.caller?.rights })

  const replyToJob = (replyTo: ReplyTo, queue: Queue, seen: JobHistory, stale: boolean): void => {
    const { n } = seen
    const known = knownOf(queue, seen)
    let park = isOver({ seen, known }) ? undefined : parkJobs(replyTo, queue, [n])
    const { steps_after: after } = fieldsOf(replyTo)
    const steps = after == null ? null : { after: Number(after), rights: replyTo.batch.caller?.rights ?? null }
    const work = async (upTo: number): Promise<Data> => {
      const timeline = timelineFor(replyTo, queue, n)
      let lastAgain: Data | undefined
      const underWay = new RunsUnderWay()
      const jobHistory = await completion.job(seen, known, steps, upTo, (line) => {
        if (line.op === 'again') lastAgain = line
        if (line.op === 'run' && line.lease === known.lease) underWay.add(line)
        timeline?.add(line)
      })
      if (jobHistory === null || jobHistory === 'erased') throw new Refused(lacksJob(queue, n, jobHistory))
      checkReadsLarge(replyTo, [jobHistory])
      if (timeline !== undefined) jobHistory.timeline = await timeline.finish(completion, replyTo.batch.caller?.rights)
      if (underWay.runs.length > 0) jobHistory.running = underWay.runs
      await addWaitsFor(readingFor(replyTo), queue, jobHistory, MAX_WAITS_LISTED.ofJob)
      // Only the files know that an urgent job behind the backlog is closed.
      if (isClosedIn(jobHistory)) park = undefined
      const isInBacklog = known.is === 'unloaded' && jobHistory.state === 'waiting'
      const wantsItem = showsItem(replyTo, queue, jobHistory)
      const item = (isInBacklog || wantsItem) && (await completion.messageAt(n))
      if (!isMap(item) || item.channel !== seen.channel) return jobHistory
      return {
        ...jobHistory,
        ...(isInBacklog && viewInBacklog(queue, item, time.agreed())),
        ...(wantsItem && { item: withCurrentPayload(item, lastAgain) }),
      }
    }
    replyFromFiles(replyTo, stale, work, () => park)
  }

  const replyToResults = (replyTo: ReplyTo, queue: Queue, none: EndedJobs, stale: boolean): void => {
    const jobs = (fieldsOf(replyTo).jobs as number[]).toSorted((a, b) => a - b)
    const now = time.agreed()
    const asked = jobs
      .filter((n) => !queue.jobs.has(n) || isDead(queue, queue.jobs.get(n)!, now, 'server'))
      .map((n) => askedJob(queue, n, now))
    let park = asked.some(isOver) ? undefined : parkJobs(replyTo, queue, jobs)
    // Q41: an old state may lack an erasure.
    if (stale || asked.length === 0) return answer(replyTo, { data: none, stale, park })
    const work = async (upTo: number): Promise<Data> => {
      const reply = await completeResults(completion, queue, asked, (n, found) => lacksJob(queue, n, found), upTo)
      checkReadsLarge(replyTo, reply.ended)
      if (reply.ended.length > 0) park = undefined
      return reply
    }
    replyFromFiles(replyTo, false, work, () => park)
  }

  const replyToJobs = (replyTo: ReplyTo, queue: Queue, page: JobPage, stale: boolean): void => {
    const request = fieldsOf(replyTo)
    const shown = { previews: request.previews === true, bodies: request.bodies === true }
    if (request.finished === true) {
      const older = (request.older as string | undefined) ?? null
      const wanted = { older, limit: jobsInPage(request), key: request.key, ...shown }
      wanted.previews &&= showsClosed(replyTo, queue)
      return replyFromFiles(replyTo, stale, (upTo) => completion.finished(queue, wanted, upTo))
    }
    const linesOf = ({ jobs }: JobPage) =>
      jobs.map(({ n, state, parked, diverged }) => {
        const { failedAt = 0, lease = 0, lastLine = 0 } = queue.jobs.get(n) ?? {}
        const ofPlainJob = state === 'leased' || parked !== undefined ? lastLine : 0
        const progressAt = queue.isWorkflow ? (queue.waits?.records?.progressAt(n) ?? 0) : ofPlainJob
        return { failedAt: diverged ? lastLine : failedAt, lease: state === 'leased' ? lease : 0, progressAt }
      })
    const wanted = { ...shown, meta: request.meta === true, head: request.head === true }
    const lines = wanted.head || !mayListBacklog(queue, request) ? linesOf(page) : null
    const readPage = async (upTo: number): Promise<JobPage> => {
      if (lines !== null) return completion.jobs(page, lines, wanted)
      const whole = await pageWithBacklog(files, queue, request, time.agreed(), upTo)
      return completion.jobs(whole, linesOf(whole), wanted)
    }
    replyFromFiles(replyTo, stale, async (upTo) => {
      const whole = await readPage(upTo)
      if (queue.isWorkflow) await addIds(completion, whole.jobs)
      for (const job of whole.jobs) await addWaitsFor(readingFor(replyTo), queue, job, MAX_WAITS_LISTED.inList)
      return whole
    })
  }

  const replyToSearch = (replyTo: ReplyTo, queue: Queue, _: Data, stale: boolean): void => {
    const refused = stale ? { refusal: BEHIND } : checkReadsPayloads(queue, replyTo.batch.caller?.rights ?? undefined)
    if (refused !== null) return answer(replyTo, refused)
    const { text, before } = fieldsOf(replyTo) as ServiceTypes['queue:search']['request']
    const see = (n: number): AskedJob => askedJob(queue, n, time.agreed())
    const searched = { files, completion, queue, see, position, onlyOpen: !showsClosed(replyTo, queue) }
    replyFromScan(replyTo, false, () => search(searched, text, before ?? null))
  }

  const replyToDead = (replyTo: ReplyTo, queue: Queue, _: Data, stale: boolean): void =>
    replyFromScan(replyTo, stale, () =>
      readDeadGroups(completion, queue, Number(fieldsOf(replyTo).after ?? 0), time.agreed()),
    )

  const replyToQueues: Replier<QueuePage> = (replyTo, page, stale) => {
    if (fieldsOf(replyTo).details !== true) return false
    if (!page.queues.some((view) => view.oldest_lease !== undefined)) {
      troubles.addTo(page, stale)
      return false
    }
    replyFromFiles(replyTo, stale, async () => troubles.addTo(await completion.queues(page, time.agreed()), stale))
    return true
  }

  return [
    replierFor(listQueues, replyToQueues),
    replierFor(listJobs, withQueue(state, replyToJobs)),
    replierFor(searchJobs, withQueue(state, replyToSearch)),
    replierFor(groupDead, withQueue(state, replyToDead)),
    replierFor(readJob, withQueue(state, replyToJob)),
    replierFor(readResults, withQueue(state, replyToResults)),
  ]
}

/** H6: a request without `large` would take a large result for none. @throws {Refused} */
export function checkReadsLarge(replyTo: ReplyTo, jobs: readonly Pick<JobHistory, 'n' | 'large'>[]): void {
  const job = fieldsOf(replyTo).large === true ? undefined : jobs.find(({ large }) => large !== undefined)
  if (job === undefined) return
  const why = `the result of job ${job.n} has ${job.large!.bytes} bytes; this client must be upgraded to read it`
  throw new Refused(refuse('too_large', why, 'needs_large'))
}

export function askedJob(queue: Queue, n: number, now: number): AskedJob {
  const seen = seeJob(queue, n, now)
  return { seen, known: knownOf(queue, seen) }
}

function knownOf(queue: Queue, seen: JobHistory): KnownJob {
  const job = queue.jobs.get(seen.n)
  // A signal leaves `lastLine` alone, or it would count as a take for `dedupe_until`, and as a retry for `dead_since`.
  // The state does not list the signals that a workflow has read, so any later line may name it.
  const isBounded = job !== undefined && !(queue.isWorkflow && queue.waits?.hasWaited(job.n))
  const lastLine = isBounded ? Math.max(job.lastLine, ...(queue.waits?.signalsOf(job.n) ?? [])) : undefined
  return {
    queue,
    lease: seen.state === 'leased' ? (job?.lease ?? 0) : 0,
    lastLine,
    is: isGuess(seen) ? (seen.state === 'done' ? 'closed' : 'unloaded') : lastLine === 0 ? 'new' : 'named',
  }
}

const isOver = ({ seen: { n, state }, known: { is, queue } }: AskedJob): boolean =>
  is === 'closed' || state === 'dead' || (!queue.jobs.has(n) && n <= queue.loaded)
