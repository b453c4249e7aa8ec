/**
 * What a `queue.finish` records for *workflows*: the failure of which one has died, and that a replay has *diverged*,
 * which means left its recorded path (invariant Q107 in README.md). A diverged workflow is a delayed job that is never
 * due. So it uses no attempt, nothing expires it, and no parent sees a failure.
 */

import { type Data, isMap } from '../../../protocol/envelope.ts'
import { NEVER } from '../../../protocol/frozen.ts'
import { isCount } from '../../../protocol/replica.ts'
import { letWait, unpack } from '../jobs.ts'
import { DEAD, type Queue, type QueueEvent, type Queues, type Step } from '../types.ts'
import { packSteps } from '../waits/step-packing.ts'
import { makeFinal } from './going-on.ts'
import { noteProgress, recordsFor } from './rows.ts'

const entriesOf = (list: unknown): Data[] => (Array.isArray(list) ? list.filter(isMap) : [])

function blocksOthers({ byName }: Queues, step: Step | undefined): boolean {
  if (step?.state !== 'dead') return false
  const { settings, keySlots, jobs } = byName.get(step.queue)!
  return settings.serial || (keySlots === undefined && jobs.get(step.n)!.key !== 0)
}

/** Call this when the event has failed, released and parked its jobs. */
export function applyWorkflowOutcomes(allQueues: Queues, queue: Queue, event: QueueEvent): void {
  const { now, body } = event
  const released = new Set(body.released as unknown[] | undefined)
  for (const { n, cause } of entriesOf(body.failed))
    if (isCount(cause) && queue.jobs.get(n as number)?.state === DEAD)
      recordsFor(queue, n as number).changeHead(n as number, { cause })
  for (const { n } of entriesOf(body.diverged)) {
    if (!isCount(n) || !released.delete(n)) continue
    recordsFor(queue, n).diverged.add([n])
    letWait(queue, unpack(allQueues, queue, n, now), NEVER, now)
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
