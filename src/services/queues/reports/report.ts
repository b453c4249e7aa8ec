/**
 * A queue with the setting `dead_to` publishes exactly one message, a *report*, to that channel for each job that
 * *dies*, that is, fails for good (invariant Q46 in ../README.md). It works in three stages:
 * 1. Every server notes the death in `queue.deaths` when it applies the event that kills the job.
 * 2. A server reads the job's error from its files, and stores a `report` event. The messages are its follow-ups.
 * 3. `applyReport` removes the reported deaths. The event names the previous `report` in `follows`, by its position in
 *    the order of events, so only one counts if several servers try.
 *
 * A report's `meta` has the job's `traceparent` and `tracestate`, so its handler continues the trace. The setting
 * outlasts the access key that has made it, and ends when its channel is erased; the line that has set it keeps that
 * name.
 */

import { z } from 'zod'
import { type Data, isMap } from '../../../protocol/envelope.ts'
import type { ErrorCode } from '../../../protocol/errors.ts'
import { type Inherited, lineageBelow } from '../../../protocol/lineage.ts'
import { Payload } from '../../../protocol/payload/payload.ts'
import { isCount } from '../../../protocol/replica.ts'
import type { FollowUp } from '../../../protocol/service.ts'
import { orderedService } from '../../define.ts'
import { PUBLICATIONS } from '../../publication.ts'
import { isDead } from '../attempts.ts'
import { checkChain } from '../chain.ts'
import { enqueue } from '../enqueue.ts'
import { jobsLeasedBy } from '../jobs.ts'
import { endLeases, leasesToEnd } from '../leasing.ts'
import { QUEUES_LOG } from '../logs.ts'
import { keyOf } from '../message.ts'
import { metaInLine } from '../meta.ts'
import type { Queue, QueueEvent, QueueState, Queues } from '../types.ts'

/**
 * An error may quote its job's data. So a report has a `lineage`, which identifies the job and its ancestors, and lets
 * a request to erase the job's data find the report too.
 */
export type Report = { n: number; error: string; lineage: string; trace?: Data | undefined }

/**
 * `reports` has the first deaths after the `report` event at the position `follows`, as the files had them at the
 * position `readAt`. An entry is null if its job was erased.
 */
export type ReportRequest = { queue: string; follows: number; readAt: number; reports: (Report | null)[] }

/** W3C Trace Context needs no more characters for a field. */
const TRACE_FIELD_LENGTH = 512

function traceIn(meta: unknown): Data | undefined {
  const isField = (text: unknown): boolean => typeof text === 'string' && text.length <= TRACE_FIELD_LENGTH
  if (!isMap(meta) || !isField(meta.traceparent)) return undefined
  return { traceparent: meta.traceparent, ...(isField(meta.tracestate) && { tracestate: meta.tracestate }) }
}

/** @param line the job's line in `publications.jsonl` */
export function reportOf({ channel }: Queue, n: number, line: Data, error: string): Report {
  const { user, schedule, lineage } = line as Inherited
  const ancestor = { n, channel: channel.name, key: keyOf(line.key), user, schedule, lineage }
  return { n, error, lineage: lineageBelow(ancestor), trace: traceIn(line.meta) }
}

/**
 * The leases that have run out with a job's last attempt. Usually a take ends them, but the last worker may have
 * crashed.
 */
export function fatalLeases(queue: Queue, now: number): number[] {
  const isFatal = (n: number): boolean =>
    jobsLeasedBy(queue.leases.get(n)!).some((job) => isDead(queue, job, now, 'server'))
  return leasesToEnd(queue, now)?.filter(isFatal) ?? []
}

export const reportDeaths = orderedService({
  name: '(report deaths)',
  summary: "Adds a message to a queue's dead_to for each of its next dead jobs.",
  schema: z.custom<ReportRequest>(),
  log: QUEUES_LOG,
  prepare({ queue: name, follows, readAt, reports }, { queues, storage }: QueueState, { id, now }) {
    const queue = queues.byName.get(name)
    // An erasure after `readAt` may concern one of the jobs, so the server must read them again.
    const isOutdated = [storage.open, storage.receipts].some((list) => list.some(({ n }) => n > readAt))
    if (queue?.deaths === undefined || queue.deaths.n !== follows || isOutdated) return { data: {} }
    const ends = fatalLeases(queue, now)
    if (reports.length + ends.length === 0) return { data: {} }
    const lineOf = ({ n, error, lineage, trace }: Report): FollowUp => {
      const payload = new Payload(JSON.stringify({ queue: name, n, error }))
      const meta = trace === undefined ? undefined : metaInLine(trace)
      const body = { channel: queue.settings.dead_to, lineage, with: id, meta, payload }
      return { log: PUBLICATIONS, body, service: enqueue }
    }
    // Halves the number of reports until they fit into one write.
    for (let count = reports.length; ; count >>= 1) {
      const body = { op: 'report', queue: name, now, follows, count, ends: ends.length > 0 ? ends : undefined }
      const followUps = reports.slice(0, count).flatMap((report) => (report === null ? [] : lineOf(report)))
      if (count <= 1 || checkChain('the reports', body, followUps) === null) return { body, followUps }
    }
  },
})

export function applyReport(
  { n, now, body }: QueueEvent,
  queue: Queue,
  allQueues: Queues,
  level: number,
): ErrorCode | null {
  const { deaths } = queue
  if (deaths === undefined || !isCount(body.count)) return 'bad_request'
  if (deaths.n !== body.follows) return 'already_exists'
  deaths.n = n
  deaths.unreported.splice(0, body.count)
  // From the first message with a `lineage` on, erasures must also search the files for descendants (../erased.ts).
  allQueues.workflows.firstStep ||= n
  endLeases(queue, body.ends, now, level)
  return null
}
