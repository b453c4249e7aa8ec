import type { JobHistory } from '../../../services/queues/reads/job-history.ts'
import { waitNamed } from './waits.tsx'
import { type Outlook, outlookOf, shownState, stateNamed, toneOf } from './words.ts'

/** A job's state in a table, with its last error, and its waits or the JSON text of its progress. */
export function State({
  job,
}: {
  job: Outlook & Pick<JobHistory, 'state' | 'error' | 'progress' | 'waits_for' | 'cancelled'>
}) {
  const note = job.waits_for?.map(waitNamed).join(', ') ?? (job.progress as string | undefined)
  return (
    <>
      <span class={toneOf(shownState(job))}>{stateNamed(shownState(job))}</span>{' '}
      <span class="faint">{outlookOf(job)}</span>
      {job.error !== undefined && <code>{job.error}</code>}
      {note !== undefined && <code>{note}</code>}
    </>
  )
}
