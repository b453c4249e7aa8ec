/** The words for parked jobs and held keys. They have users' text, which the caller must escape. */
import type { JobEvent } from '../../../services/queues/reads/job-history.ts'
import type { OpenJob, WaitedFor } from '../../../services/queues/view.ts'
import { shownName } from '../../terminal/queue-names.ts'
import { timeOf } from '../../terminal/reply.ts'

function nameOfWait({ kind, name, queue, n }: WaitedFor): string {
  const named = name === undefined ? `a ${kind}` : `${kind} ${JSON.stringify(name)}`
  return queue === undefined ? named : `${named}, job ${n} of ${shownName(queue)}`
}

export function describeWait(wait: WaitedFor): string {
  const since = wait.since === undefined ? '' : `, since ${timeOf(wait.since)}`
  const ends = wait.kind === 'signal' ? 'times out at' : 'until'
  return `${nameOfWait(wait)}${since}${wait.until === undefined ? '' : `, ${ends} ${timeOf(wait.until)}`}`
}

/** For a list: what a job waits for apart from its time and a worker, or nothing. */
export function summariseWaits({ waits_for: waits = [], key_held_until: heldUntil }: OpenJob): string {
  const key = heldUntil === undefined ? [] : [`its key, until ${timeOf(heldUntil)}`]
  return [...waits.map(nameOfWait), ...key].join('; ')
}

/** On the wire, a postponement is a release with a `due`. */
export function describeEvent({ event, name, due, whole_key: wholeKey }: JobEvent): string {
  if (event === 'signalled') return `signalled ${JSON.stringify(name)}`
  const isPostponement = event === 'released' && due !== undefined
  return isPostponement ? `postponed${wholeKey ? ' with its key' : ''} until ${timeOf(due)}` : event
}
