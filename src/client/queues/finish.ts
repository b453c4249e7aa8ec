/**
 * Reports the outcomes of a lease's jobs (done, failed, released, parked or postponed) to the cluster, with
 * `queue.finish`. The servers accept or refuse such a request as a whole, so one bad result or one job whose lease has
 * ended would spoil the work of all the others. A refused request is therefore halved again and again, until each job
 * at fault has a request of its own.
 *
 * In a serial queue, the jobs after a refused one are released.
 */
import type { Data } from '../../protocol/envelope.ts'
import { LIMITS } from '../../protocol/limits.ts'
import { CallError } from '../error.ts'
import { type Attempt, type Outcome, Unstorable, withOptionalPriority } from './job.ts'
import { hasAddedTrace, withoutTrace } from './tracing/carrier.ts'

/** The servers' limit applies to JSON, which is longer than the MessagePack that is measured here. */
const MAX_BYTES = 0.6 * LIMITS.chainBytes
/** These refusals are not about any one job. */
const WHOLE_REQUEST_CODES = ['not_found', 'key_refused', 'unauthorised']

/** `no_right` may mean only that the access key may not send one job's follow-up message. */
const concernsWholeRequest = ({ retriable, code, reason }: CallError): boolean =>
  retriable || (WHOLE_REQUEST_CODES.includes(code) && reason !== 'no_right')

/** What this file needs from the lease whose outcomes it sends. */
export type Finishing = {
  /** Sends one `queue.finish`, and repeats it through any outage. */
  finish(fields: Data): Promise<unknown>
  /** Whether the queue is serial, so that a job may be done only after all earlier jobs are. */
  isSerial: boolean
  /** Whether the job is known to be *closed*, which means done or dropped, so that it never runs again. */
  isClosed(job: Attempt): Promise<boolean>
  /** Called for each outcome that was refused. */
  onRefused(refusal: CallError, job: Attempt): void
  /** Called for each result that was stored. */
  onDone(returned: unknown, job: Attempt): void
}

/** How many of these outcomes go into the next request: at least one. */
export function countFitting(outcomes: readonly Outcome[], isSerial = false): number {
  let bytes = 0
  let followUps = 0
  for (let i = 0; i < outcomes.length; i++) {
    const outcome = outcomes[i]!
    // Steps of different parents need separate requests, and a serial queue must send those in order.
    if (isSerial && outcome.job.parent !== outcomes[0]!.job.parent) return i
    bytes += outcome.bytes
    if (outcome.kind === 'done') followUps += outcome.send.length
    if (i > 0 && (bytes > MAX_BYTES || followUps > LIMITS.leaseJobs)) return i
  }
  return outcomes.length
}

/**
 * Sends the outcomes, with a separate request for the steps of each parent job. The results of a request are stored in
 * one line of the servers' files, and erasing one of the jobs removes that whole line, so workflows must not share a
 * request. For a serial queue, `countFitting` has already separated the parents.
 * @returns the same as `finishAll`
 */
export function finishByParent(outcomes: readonly Outcome[], finishing: Finishing): Promise<boolean> {
  const { parent } = outcomes[0]!.job
  if (outcomes.every(({ job }) => job.parent === parent)) return finishAll(outcomes, finishing)
  const groups = new Map<number | undefined, Outcome[]>(outcomes.map(({ job }) => [job.parent, []]))
  for (const outcome of outcomes) groups.get(outcome.job.parent)!.push(outcome)
  return Promise.all([...groups.values()].map((group) => finishAll(group, finishing))).then((accepted) =>
    accepted.every(Boolean),
  )
}

/**
 * Sends the outcomes in one request, and halves the list if that is refused.
 * @returns false if a refusal means that the later jobs of a serial queue must run again
 */
export async function finishAll(outcomes: readonly Outcome[], finishing: Finishing): Promise<boolean> {
  const refusal = await tryFinish(outcomes, finishing)
  if (refusal === null) return true
  // Halving would not help here. A refused release is not reported, because the job returns when its lease ends.
  if (concernsWholeRequest(refusal)) {
    for (const { kind, job } of outcomes) if (kind !== 'released') finishing.onRefused(refusal, job)
  } else if (outcomes.length === 1) {
    const only = outcomes[0]!
    // Follow-ups are first tried again without their optional parts: a trace that the library has added, or a priority
    // beside a key, which only some queues accept.
    if (refusal.code === 'too_large' && only.kind === 'done' && only.send.some(hasAddedTrace))
      return finishAll([{ ...only, send: only.send.map(withoutTrace) }], finishing)
    if (
      refusal.code === 'bad_request' &&
      only.kind === 'done' &&
      only.send.some((followUp) => withOptionalPriority.has(followUp))
    )
      return finishAll([{ ...only, send: only.send.map(withoutOptionalPriority) }], finishing)
    await failAlone(only, refusal, finishing)
    // The later jobs need not run again if this job never began, or if it is closed and so no longer precedes them.
    if (finishing.isSerial && refusal.code === 'lease_lost')
      return only.kind === 'released' || finishing.isClosed(only.job)
  } else {
    const firstHalf = outcomes.slice(0, outcomes.length >> 1)
    const secondHalf = outcomes.slice(firstHalf.length)
    if (!finishing.isSerial)
      return (await Promise.all([finishAll(firstHalf, finishing), finishAll(secondHalf, finishing)])).every(Boolean)
    if (await finishAll(firstHalf, finishing)) return finishAll(secondHalf, finishing)
    await finishAll(
      secondHalf.map(({ job }) => job.released()),
      finishing,
    )
  }
  return false
}

const withoutOptionalPriority = (followUp: Data): Data =>
  withOptionalPriority.has(followUp) ? { ...followUp, priority: undefined } : followUp

/** Handles the refusal of a single outcome. If a result was refused and the lease still exists, the job fails. */
async function failAlone(outcome: Outcome, refusal: CallError, finishing: Finishing): Promise<void> {
  if (outcome.kind === 'released') return
  if (outcome.kind !== 'done' || refusal.code === 'lease_lost') return finishing.onRefused(refusal, outcome.job)
  const error = new Unstorable('its result or a follow-up', refusal)
  finishing.onRefused(error, outcome.job)
  await tryFinish([outcome.job.failed(error)], finishing)
}

/**
 * Sends one request.
 * @returns the refusal, or null if the outcomes are stored
 */
async function tryFinish(outcomes: readonly Outcome[], { finish, onDone }: Finishing): Promise<CallError | null> {
  try {
    await finish(fieldsOf(outcomes))
    for (const outcome of outcomes) if (outcome.kind === 'done') onDone(outcome.returned, outcome.job)
    return null
  } catch (error) {
    if (error instanceof CallError) return error
    throw error
  }
}

function fieldsOf(outcomes: readonly Outcome[]): Data {
  const lists: Record<Outcome['kind'] | 'send', unknown[]> = {
    done: [],
    failed: [],
    released: [],
    parked: [],
    diverged: [],
    postponed: [],
    send: [],
  }
  for (const outcome of outcomes) {
    const { n } = outcome.job
    if (outcome.kind === 'released') lists.released.push(n)
    else if (outcome.kind === 'parked')
      lists.parked.push({ n, after: outcome.after, ...('progress' in outcome && { progress: outcome.progress }) })
    else if (outcome.kind === 'diverged')
      lists.diverged.push({ n, error: outcome.error, stays: outcome.stays || undefined })
    else if (outcome.kind === 'postponed')
      lists.postponed.push({ n, delay_ms: outcome.delayMs, whole_key: outcome.wholeKey || undefined })
    else if (outcome.kind === 'failed') {
      const { error, delayMs, final, cause, details } = outcome
      lists.failed.push({
        n,
        error,
        delay_ms: delayMs,
        final,
        ...(cause !== undefined && { cause }),
        ...(details && { details }),
      })
    } else {
      lists.done.push({ n, result: outcome.result })
      for (const followUp of outcome.send) lists.send.push(followUp)
    }
  }
  return Object.fromEntries(Object.entries(lists).filter(([, list]) => list.length > 0))
}
