/**
 * The service `workflow:record`, which lists the *entries* of an open job in pages: its runs, steps and waits, in the
 * order in which they were begun. A replay reads it once, and then answers its handler without further requests. The
 * state has no names or values, so this file notes for each entry where the server finds them in its files.
 */
import { z } from 'zod'
import { refuse } from '../../../protocol/errors.ts'
import { NEVER } from '../../../protocol/frozen.ts'
import { LIMITS } from '../../../protocol/limits.ts'
import type { RecordEntry, RecordPage } from '../../../protocol/records.ts'
import { allows, type Rights } from '../../../protocol/rights.ts'
import type { Refused } from '../../../protocol/service.ts'
import type { EndedStep } from '../../../protocol/steps.ts'
import { readService } from '../../define.ts'
import { omissible, optional } from '../../schema.ts'
import { mayBeInBacklog } from '../backlog.ts'
import { isBehind } from '../feed.ts'
import { findQueue, jobField, lacksQueue, largeField, leaseField, queueField, waitNameField } from '../fields.ts'
import { describeLostParent, isJobInLease } from '../steps/line.ts'
import { countEnds } from '../steps/links.ts'
import { endedStepOf } from '../steps/wait.ts'
import type { Queue, QueueState, Queues, Step } from '../types.ts'
import { NO_HEAD, type Run } from '../waits/record-tables.ts'
import { refuseForShare } from '../waits/shares.ts'
import type { Wait } from '../waits/tables.ts'
import { GIVE_N_OR_ID, idField, labelOf, namesOneJob, needsWorkflows, numberOf } from './kind.ts'
import { headOf } from './reopening.ts'
import { entriesOf, findOutcome, forgottenFrom } from './rewind.ts'
import { viewRun } from './run.ts'
import { mayStart } from './running.ts'
import { forceField } from './shields.ts'

/** The waits of one request share a position, so each position has this many values of the cursor. */
const CURSORS_OF_POSITION = 128

/**
 * `cursor` is the value of `from` with which a page begins at this entry. `line` is the position of the event with its
 * name, or 0 for a step. A wait has the hash of its `name`, and the position of its `signal`. A step has its outcome.
 */
export type EntrySource = { cursor: number; line: number; name?: number; signal?: number; ended?: EndedStep }

const sources = new WeakMap<RecordEntry, EntrySource>()

/** @internal */
export const sourceOfEntry = (entry: RecordEntry): EntrySource => sources.get(entry)!

type Listed = { began: number; entry: RecordEntry; source: Omit<EntrySource, 'cursor'> }

function* listHead({ waits }: Queue, n: number): Generator<Listed> {
  const { round, againAt } = waits?.records?.headOf(n) ?? NO_HEAD
  if (round > 0)
    yield { began: againAt, entry: { kind: 'again', index: round, state: 'done', end: 0 }, source: { line: againAt } }
  const seen = waits?.records?.firstInterruptOf(n)
  // As an entry, it also keeps the workers of 0.5.0 from a record with cancelled operations, because they lack it.
  if (seen !== undefined)
    yield { began: 0, entry: { kind: 'interrupt', index: seen, state: 'done', end: 0 }, source: { line: 0 } }
}

const listRun = (run: Run, now: number): Listed => ({
  began: run.began,
  entry: { kind: 'run', index: run.index, ...viewRun(run, now) },
  source: { line: run.line },
})

function listWait({ waits }: Queue, wait: Wait): Listed {
  const { kind, name, index, state, end, until, line } = wait
  const entry = { kind, index, state, end, ...(until < NEVER && { until }) } as RecordEntry
  return { began: line, entry, source: { line, name, signal: waits!.signalFor(wait) } }
}

function listStep(allQueues: Queues, step: Omit<Step, 'workflow'>, rights: Rights | undefined): Listed {
  const { n, state, end } = step
  const isShown = state === 'erased' || rights === undefined || allows(rights, 'read', step.queue)
  const ended = state === 'open' ? undefined : endedStepOf(allQueues, step, isShown)
  const entry: RecordEntry = { kind: 'step', index: 0, state: ended?.state ?? 'open', end, queue: step.queue, n }
  return { began: n, entry, source: { line: 0, ...(ended && { ended }) } }
}

function pageOf(listed: Listed[], from: number): Pick<RecordPage, 'entries' | 'next'> {
  const entries: RecordEntry[] = []
  let cursor = 0
  for (const { began, entry, source } of listed.sort((a, b) => a.began - b.began)) {
    cursor = Math.max(cursor + 1, began * CURSORS_OF_POSITION)
    if (cursor < from) continue
    if (entries.length === LIMITS.historyItems) return { entries, next: cursor }
    sources.set(entry, { ...source, cursor })
    entries.push(entry)
  }
  return { entries, next: null }
}

/**
 * @contract workflow:record
 * The protocol describes [the entries, and how a worker replays them](protocol.md#workflows). The job may also be in a
 * plain queue. A page has up to 1,000 entries, and ends early if their values are large. Ignore a reply that is
 * `stale`. For a job that is not open, the answer is `not_found` with the reason `not_open`.
 *
 * With `lease`, a limited key needs `--work` instead of `--read`. The answer is then `lease_lost` if the job has left
 * that lease, and `full` if the servers have no memory for another workflow to start; postpone that job.
 */
export const readRecord = readService({
  // `completeRecord` in server/queues/workflows/entries.ts adds the names and values from the files.
  name: 'workflow:record',
  summary: 'The runs, steps and waits of an open job, with their outcomes, in pages.',
  largeReplies: true,
  schema: z
    .object({
      queue: queueField,
      n: omissible(jobField),
      id: idField,
      lease: omissible(leaseField),
      from: optional(0, Number.MAX_SAFE_INTEGER, 'the value of `next` in the previous page'),
      large: largeField,
      rewind: omissible(waitNameField('lists only the entries that `workflow:rewind` with this `from` would forget')),
      force: forceField,
    })
    .refine(namesOneJob, GIVE_N_OR_ID),
  needs: ({ queue, lease }) => (lease == null ? { read: [queue] } : { work: [queue] }),
  read(request, state: QueueState, now, rights): { data: RecordPage } | Refused {
    const { lease } = request
    const allQueues = state.queues
    const queue = findQueue(state, request.queue)
    if (queue === undefined) return lacksQueue(request.queue)
    if (request.id != null && !queue.isWorkflow) return needsWorkflows(queue, 'id')
    const n = numberOf(allQueues, queue, request)
    if (lease != null && !isJobInLease(queue, n, lease))
      return { refusal: refuse('lease_lost', describeLostParent({ queue: queue.name, n, lease })) }
    if (!queue.jobs.has(n) && !(isBehind(queue) && mayBeInBacklog(queue, n)))
      return { refusal: refuse('not_found', `${labelOf(request)} is not open, so it has no record`, 'not_open') }
    if (lease != null && queue.isWorkflow && !queue.waits?.hasWaited(n) && !mayStart(allQueues, queue, n))
      return { refusal: refuseForShare(queue.name) }
    const from = request.rewind == null ? null : findOutcome(queue, n, request, request.rewind)
    if (from !== null && typeof from !== 'number') return from
    const { runs, waits, steps } = from === null ? entriesOf(queue, n) : forgottenFrom(queue, n, from)
    const listed = [
      ...(from === null ? listHead(queue, n) : []),
      ...runs.map((run) => listRun(run, now)),
      ...waits.map((wait) => listWait(queue, wait)),
      ...steps.map((step) => listStep(allQueues, step, rights)),
    ]
    const { final, round } = headOf(queue, n)
    return { data: { n, ...pageOf(listed, request.from ?? 0), ends: countEnds(queue, n), final, round } }
  },
})
