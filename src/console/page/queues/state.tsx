import type { JobHistory } from '../../../services/queues/reads/job-history.ts'
import { type Outlook, outlookOf, stateNamed, toneOf } from './words.ts'

/** A job's state in a table, with its progress or its last error. The progress is the text of its JSON. */
export function State({ job }: { job: Outlook & Pick<JobHistory, 'state' | 'error' | 'progress'> }) {
  const note = (job.progress as string | undefined) ?? job.error
  return (
    <>
      <span class={toneOf(job.state)}>{stateNamed(job.state)}</span> <span class="faint">{outlookOf(job)}</span>
      {note !== undefined && <code>{note}</code>}
    </>
  )
}
