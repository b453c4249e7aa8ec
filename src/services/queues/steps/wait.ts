/**
 * The service `step:wait`, a long poll with which a running job learns which of its steps and waits have ended. They
 * are numbered in the order in which they have ended; that number is called `end`, and the request's cursor `after`
 * refers to it. The state has no results or errors, so this file notes for each entry where the server finds them in
 * its files. A reply without newly ended entries reports a deadlock, if there is one.
 *
 * A field `line` is the position of a stored event.
 */

import { z } from 'zod'
import { type ErrorCode, refuse } from '../../../protocol/errors.ts'
import { LIMITS } from '../../../protocol/limits.ts'
import { allows } from '../../../protocol/rights.ts'
import type { Refused } from '../../../protocol/service.ts'
import type { EndedStep, EndedSteps, EndedWait } from '../../../protocol/steps.ts'
import { orderedService, readService } from '../../define.ts'
import { optional } from '../../schema.ts'
import { isDead } from '../attempts.ts'
import { findQueue, flag, lacksQueue, largeField, waitField } from '../fields.ts'
import { jobsLeasedBy } from '../jobs.ts'
import { QUEUES_LOG } from '../logs.ts'
import type { Queue, QueueEvent, QueueState, Queues, Step, Workflow } from '../types.ts'
import { LEASE_RAN_OUT } from '../view.ts'
import { PARENT_FIELDS } from './add.ts'
import { findDeadlock } from './deadlock.ts'
import { describeLostParent, isJobInLease } from './line.ts'
import { countEnds, isInherited, setState } from './links.ts'

/** What the server needs to complete an entry: the step's queue, its `end`, and the position of its result or error. */
export type Source = Pick<Step, 'queue' | 'end' | 'line'>

const sources = new WeakMap<EndedStep, Source>()

/** @internal */
export const sourceOf = (ended: EndedStep): Source => sources.get(ended)!

/** The hash of a wait's name, and the positions of its line and of the signal that has ended it, if one has. */
type WaitSource = { name: number; line: number; signalledAt: number }

const waitSources = new WeakMap<EndedWait, WaitSource>()

/** @internal */
export const sourceOfWait = (ended: EndedWait): WaitSource => waitSources.get(ended)!

/** The waits of a job that have ended after a cursor, by their ends. The server adds their names and values. */
function waitsAfter({ waits }: Queue, n: number, after: number): Map<number, EndedWait> {
  const entries = new Map<number, EndedWait>()
  for (const wait of waits?.waitsOf(n) ?? []) {
    const { kind, name, index, state, end, line } = wait
    if (end <= after) continue
    const entry = { kind, name: '', index, state, end } as EndedWait
    waitSources.set(entry, { name, line, signalledAt: waits!.signalFor(wait) })
    entries.set(end, entry)
  }
  return entries
}

/** The steps whose last lease has run out. They are dead, but are not in `ends` until a take has ended that lease. */
function expiredSteps({ byName }: Queues, workflow: Workflow, now: number): Step[] {
  const steps: Step[] = []
  for (const name of workflow.open.keys()) {
    const queue = byName.get(name)!
    queue.deadlines.upTo(now, (lease) => {
      for (const job of jobsLeasedBy(lease)) {
        const step = queue.steps.get(job.n)
        if (step?.workflow === workflow && !isInherited(step) && isDead(queue, job, now, 'server')) steps.push(step)
      }
    })
  }
  return steps.slice(0, LIMITS.leaseJobs)
}

/** @internal */
export function endedStepOf({ byName }: Queues, step: Omit<Step, 'workflow'>, isShown: boolean): EndedStep {
  const { n, state, queue, end, line } = step
  // `failedAt` is the position of the error, or negative if a lease ran out. An `open` step gets here only from
  // `expiredSteps`, and so is reported as dead.
  const failedAt = state === 'dead' ? byName.get(queue)!.jobs.get(n)!.failedAt : state === 'failed' ? line : 0
  const entry = {
    n,
    state: isShown ? (state === 'open' || state === 'failed' ? 'dead' : state) : 'hidden',
  } as EndedStep
  if (entry.state === 'dead' && failedAt <= 0) entry.error = LEASE_RAN_OUT
  sources.set(entry, { queue, end, line: entry.state === 'done' ? line : isShown ? Math.max(0, failedAt) : 0 })
  return entry
}

/**
 * @contract step:wait
 * The request [waits in the broker](protocol.md#waiting). As `after`, send the value from the last reply, or from a
 * `step:add` if that is lower. A step may therefore be listed twice. A step's `state` is `hidden` if the key lacks
 * `--read` for its queue. Ignore a reply that is `stale`. If the parent has lost its lease, the answer is `lease_lost`.
 *
 * With `waits`, the reply also lists the job's ended [waits](#waitadd). Each entry of both lists then has its `end`;
 * act on them in that order, so that a race has the same winner in every replay. More follows while `after` is below
 * `ends`. A step whose last lease has run out has the `end` 0, unless its parent has waited or been parked.
 *
 * `deadlock` means that the parent waits, through `queues`, for the job `step`, which `needs` something that the parent
 * holds: its slot in a worker (`place`), its `key`, or its position in the `order` of a serial queue. A free worker may
 * still take that job. So fail the attempt only when five replies in a row, over 5 s, have had the same
 * `deadlock.lease`.
 */
export const waitForSteps = readService({
  // `replyToParent` in server/queues/steps/index.ts adds the results from the files, or parks the request.
  name: 'step:wait',
  summary: 'The steps of a running job that have ended, with their results, in the order in which they have ended.',
  largeReplies: true,
  schema: z.object({
    ...PARENT_FIELDS,
    after: optional(0, Number.MAX_SAFE_INTEGER, 'the value of `after` in an earlier reply; 0 by default'),
    max: optional(1, LIMITS.leaseJobs, `the maximum number of steps; ${LIMITS.leaseJobs} by default`),
    wait_ms: waitField('until a step has ended'),
    large: largeField,
    waits: flag('whether to list the sleeps and the waits for signals too'),
  }),
  needs: ({ queue }) => ({ work: [queue] }),
  read(request, state: QueueState, now, rights): { data: EndedSteps } | Refused {
    const { n, lease, max } = request
    const allQueues = state.queues
    const parentQueue = findQueue(state, request.queue)
    if (parentQueue === undefined) return lacksQueue(request.queue)
    if (!isJobInLease(parentQueue, n, lease)) return { refusal: refuse('lease_lost', describeLostParent(request)) }
    const workflow = parentQueue.workflows.get(n)
    let after = request.after ?? 0
    const ends = countEnds(parentQueue, n)
    const waitsByEnd = request.waits ? waitsAfter(parentQueue, n, after) : undefined
    const steps: Step[] = []
    const waits: EndedWait[] = []
    for (; after < ends && steps.length + waits.length < (max ?? LIMITS.leaseJobs); after++) {
      const step = workflow?.ends[after]
      const wait = waitsByEnd?.get(after + 1)
      if (step !== undefined) steps.push(step)
      if (wait !== undefined) waits.push(wait)
    }
    const mayRead = (queue: string): boolean => rights === undefined || allows(rights, 'read', queue)
    // Steps whose last lease has expired are added without an `end`. But once the parent has waited, the order matters
    // for its replays, so the servers end such leases by an event, which gives each death a fixed `end` (invariant Q71
    // in ../waits/README.md).
    const expired =
      workflow === undefined || parentQueue.waits?.hasWaited(n) ? [] : expiredSteps(allQueues, workflow, now)
    const ended = [...expired, ...steps].map((step) =>
      endedStepOf(allQueues, step, step.state === 'erased' || mayRead(step.queue)),
    )
    if (request.waits) for (const entry of ended) entry.end = sourceOf(entry).end
    const data = { ended, after, ...(request.waits && { waits, ends }) }
    const isIdle = workflow !== undefined && steps.length + waits.length === 0
    const deadlock = isIdle ? findDeadlock(allQueues, parentQueue, parentQueue.jobs.get(n)!, now) : null
    if (deadlock === null) return { data }
    const queues = deadlock.queues.filter((queue) => queue === parentQueue.name || mayRead(queue))
    return { data: { ...data, deadlock: { ...deadlock, queues } } }
  },
})

/**
 * The event by which a server reports that the results of done steps are gone, which only its files can show.
 * Afterwards, a retry of the parent runs such a step again.
 */
export const loseSteps = orderedService({
  name: '(lose steps)',
  summary: 'Tells all servers that closed steps have no results.',
  schema: z.custom<{ queue: string; steps: number[] }>(),
  log: QUEUES_LOG,
  prepare: ({ queue, steps }, _: QueueState, { now }) => ({ body: { op: 'lose', queue, now, steps } }),
})

export function applyLose({ body: { steps } }: QueueEvent, _: Queue, allQueues: Queues): ErrorCode | null {
  if (!Array.isArray(steps)) return 'bad_request'
  for (const n of steps) {
    const step = allQueues.workflows.steps.get(n)
    if (step?.state === 'done') setState(step, 'erased')
  }
  return null
}
