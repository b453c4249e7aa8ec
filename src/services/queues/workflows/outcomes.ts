/**
 * What a `queue.finish` records for *workflows*: the failure of which one has died, and that a replay has *diverged*,
 * which means left its recorded path (invariant Q107 in README.md). A diverged workflow is a delayed job. So it uses
 * no attempt, nothing expires it, and no parent sees a failure. It is tried again after a back-off, because the next
 * worker may have other code, unless it `stays`.
 */

import { type Data, isMap } from '../../../protocol/envelope.ts'
import { NEVER } from '../../../protocol/frozen.ts'
import { LEVELS } from '../../../protocol/levels.ts'
import { isCount } from '../../../protocol/replica.ts'
import { letWait, unpack } from '../jobs.ts'
import { DEAD, type Queue, type QueueEvent, type Queues, type Step } from '../types.ts'
import { hasDiverged } from '../waits/ending.ts'
import { packSteps } from '../waits/step-packing.ts'
import { makeFinal } from './going-on.ts'
import { noteProgress, recordsFor } from './rows.ts'

/** The pause is as long as the workflow has diverged so far, within these bounds. Stored events depend on them. */
const DIVERGED_PAUSE_MS = { least: 5000, most: 3_600_000 }

const entriesOf = (list: unknown): Data[] => (Array.isArray(list) ? list.filter(isMap) : [])

const pauseAfter = (divergedMs: number): number =>
  Math.min(Math.max(divergedMs, DIVERGED_PAUSE_MS.least), DIVERGED_PAUSE_MS.most)

function blocksOthers({ byName }: Queues, step: Step | undefined): boolean {
  if (step?.state !== 'dead') return false
  const { settings, keySlots, jobs } = byName.get(step.queue)!
  return settings.serial || (keySlots === undefined && jobs.get(step.n)!.key !== 0)
}

/** Call this when the event has failed, released and parked its jobs. */
export function applyWorkflowOutcomes(allQueues: Queues, queue: Queue, event: QueueEvent, level: number): void {
  const { now, body } = event
  const released = new Set(body.released as unknown[] | undefined)
  for (const { n, cause } of entriesOf(body.failed))
    if (isCount(cause) && queue.jobs.get(n as number)?.state === DEAD)
      recordsFor(queue, n as number).changeHead(n as number, { cause })
  for (const { n } of [...entriesOf(body.failed), ...entriesOf(body.parked)])
    queue.waits?.records?.forgetDivergence(n as number)
  for (const { n, stays } of entriesOf(body.diverged)) {
    if (!isCount(n) || !released.delete(n)) continue
    const records = recordsFor(queue, n)
    if (!hasDiverged(queue, n)) records.diverged.add([n])
    const isRetried = stays !== true && level >= LEVELS.cancellations
    const due = isRetried ? now + pauseAfter(now - records.noteDivergedSince(n, now)) : NEVER
    letWait(queue, unpack(allQueues, queue, n, now), due, now)
  }
  for (const { n } of entriesOf(body.progress)) if (isCount(n) && released.has(n)) noteProgress(queue, n, event.n)
  for (const { n, after } of entriesOf(body.parked)) {
    if (!isCount(n) || !released.has(n)) continue
    Object.assign(unpack(allQueues, queue, n, now), { attempt: 0, failedAt: 0 })
    // The handler waits although it has had these failures. What it waits for may be behind one of them.
    const seen = queue.workflows.get(n)?.ends.slice(0, isCount(after) ? after : 0) ?? []
    makeFinal(allQueues, queue, n, seen.findLastIndex((step) => blocksOthers(allQueues, step)) + 1, event)
    packSteps(allQueues, queue, queue.jobs.get(n)!)
  }
}
