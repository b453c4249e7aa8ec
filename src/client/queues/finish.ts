/**
 * Sends the outcomes of a lease's jobs. A `queue.finish` is all or nothing, so one bad result or one lost job would
 * spoil the work of all others. So a refused request is halved until the jobs at fault stand alone.
 */
import type { Data } from '../../protocol/envelope.ts'
import { LIMITS } from '../../protocol/limits.ts'
import { CallError } from '../error.ts'
import { type Attempt, type Outcome, Unstorable, withSparePriority } from './job.ts'
import { hasAddedTrace, withoutTrace } from './tracing/carrier.ts'

/** The limit is for JSON, which is longer than MessagePack. */
const MAX_BYTES = 0.6 * LIMITS.chainBytes
/** These refusals are not about any one job. */
const WHOLE_REQUEST_CODES = ['not_found', 'key_refused', 'unauthorised']

/** The key may lack only the right for one job's follow-up. */
const concernsWholeRequest = ({ retriable, code, reason }: CallError): boolean =>
  retriable || (WHOLE_REQUEST_CODES.includes(code) && reason !== 'no_right')

export type Finishing = {
  /** Makes one request, and repeats it through any outage. */
  finish(fields: Data): Promise<unknown>
  /** Whether no job may be done after an earlier one that is not. */
  isSerial: boolean
  /** Whether the cluster knows the field `received`. */
  knowsReceived: boolean
  /** Whether the job is known to be closed for good, as after a drop. */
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
    if (isSerial && outcome.job.parent !== outcomes[0]!.job.parent) return i
    bytes += outcome.bytes
    if (outcome.kind === 'done') followUps += outcome.send.length
    if (i > 0 && (bytes > MAX_BYTES || followUps > LIMITS.leaseJobs)) return i
  }
  return outcomes.length
}

/**
 * An erasure removes the whole line that has an erased job's result. So the steps of each parent get a request of their
 * own, and no other workflow loses a result. For a serial queue, `countFitting` has parted them.
 */
export function finishByParent(outcomes: readonly Outcome[], finishing: Finishing): Promise<boolean> {
  const { parent } = outcomes[0]!.job
  if (outcomes.every(({ job }) => job.parent === parent)) return finishAll(outcomes, finishing)
  const groups = new Map<number | undefined, Outcome[]>(outcomes.map(({ job }) => [job.parent, []]))
  for (const outcome of outcomes) groups.get(outcome.job.parent)!.push(outcome)
  return Promise.all([...groups.values()].map((group) => finishAll(group, finishing))).then((all) => all.every(Boolean))
}

/** @returns false if a refusal means that the later jobs of a serial queue must run again */
export async function finishAll(outcomes: readonly Outcome[], finishing: Finishing): Promise<boolean> {
  const refusal = await attempt(outcomes, finishing)
  if (refusal === null) return true
  if (concernsWholeRequest(refusal)) {
    for (const { kind, job } of outcomes) if (kind !== 'released') finishing.onRefused(refusal, job)
  } else if (outcomes.length === 1) {
    const only = outcomes[0]!
    if (refusal.code === 'too_large' && only.kind === 'done' && only.send.some(hasAddedTrace))
      return finishAll([{ ...only, send: only.send.map(withoutTrace) }], finishing)
    if (refusal.code === 'bad_request' && only.kind === 'done' && only.send.some((one) => withSparePriority.has(one)))
      return finishAll([{ ...only, send: only.send.map(withoutSparePriority) }], finishing)
    await failAlone(only, refusal, finishing)
    // No later job has begun before a released one, and a closed job has left the order.
    if (finishing.isSerial && refusal.code === 'lease_lost')
      return only.kind === 'released' || finishing.isClosed(only.job)
  } else {
    const first = outcomes.slice(0, outcomes.length >> 1)
    const second = outcomes.slice(first.length)
    if (!finishing.isSerial)
      return (await Promise.all([finishAll(first, finishing), finishAll(second, finishing)])).every(Boolean)
    if (await finishAll(first, finishing)) return finishAll(second, finishing)
    await finishAll(
      second.map(({ job }) => job.released()),
      finishing,
    )
  }
  return false
}

const withoutSparePriority = (followUp: Data): Data =>
  withSparePriority.has(followUp) ? { ...followUp, priority: undefined } : followUp

/** Records the refusal of a job's result as its failure, if the job is still ours. */
async function failAlone(outcome: Outcome, refusal: CallError, finishing: Finishing): Promise<void> {
  if (outcome.kind === 'released') return
  if (outcome.kind !== 'done' || refusal.code === 'lease_lost') return finishing.onRefused(refusal, outcome.job)
  const error = new Unstorable('its result or a follow-up', refusal)
  finishing.onRefused(error, outcome.job)
  await attempt([outcome.job.failed(error)], finishing)
}

async function attempt(
  outcomes: readonly Outcome[],
  { finish, onDone, knowsReceived }: Finishing,
): Promise<CallError | null> {
  try {
    const fields = fieldsOf(outcomes)
    // Even an empty list counts: without one, the cluster drops all dead steps.
    if (knowsReceived && fields.done !== undefined) fields.received = receivedBy(outcomes)
    await finish(fields)
    for (const outcome of outcomes) if (outcome.kind === 'done') onDone(outcome.returned, outcome.job)
    return null
  } catch (error) {
    if (error instanceof CallError) return error
    throw error
  }
}

function receivedBy(outcomes: readonly Outcome[]): number[] {
  const steps: number[] = []
  for (const outcome of outcomes) if (outcome.kind === 'done') for (const n of outcome.received) steps.push(n)
  return steps.slice(0, LIMITS.receivedSteps)
}

function fieldsOf(outcomes: readonly Outcome[]): Data {
  const lists: Record<Outcome['kind'] | 'send', unknown[]> = {
    done: [],
    failed: [],
    released: [],
    parked: [],
    postponed: [],
    send: [],
  }
  for (const outcome of outcomes) {
    const { n } = outcome.job
    if (outcome.kind === 'released') lists.released.push(n)
    else if (outcome.kind === 'parked') lists.parked.push({ n, after: outcome.after })
    else if (outcome.kind === 'postponed')
      lists.postponed.push({ n, delay_ms: outcome.delayMs, whole_key: outcome.wholeKey || undefined })
    else if (outcome.kind === 'failed') {
      const { error, delayMs, final, timedOut } = outcome
      lists.failed.push({ n, error, delay_ms: delayMs, final, ...(timedOut !== undefined && { timed_out: timedOut }) })
    } else {
      lists.done.push({ n, result: outcome.result })
      for (const followUp of outcome.send) lists.send.push(followUp)
    }
  }
  return Object.fromEntries(Object.entries(lists).filter(([, list]) => list.length > 0))
}
