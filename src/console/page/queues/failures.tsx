/** What has gone wrong in a workflow. It comes before all else, because it may be anywhere in a long timeline. */
import type { JobHistory } from '../../../services/queues/reads/job-history.ts'
import { number, t } from '../words.ts'
import { Event, Step } from './timeline.tsx'

export function Failures({ job }: { job: Pick<JobHistory, 'state' | 'diverged' | 'error' | 'timeline'> }) {
  const { failures = 0, failed_steps: steps = [], failed_runs: runs = [] } = job.timeline ?? {}
  const error = job.state === 'dead' || job.diverged ? job.error : undefined
  if (error === undefined && failures === 0) return null
  const rest = failures - steps.length - runs.length
  return (
    <div class="queue-failures">
      <h3>{t('Failures', 'Falhas')}</h3>
      {error !== undefined && <pre class="bad">{error}</pre>}
      {failures > 0 && (
        <ol>
          {steps.map((step) => (
            <Step key={step.n} {...step} />
          ))}
          {runs.map((run) => (
            <Event key={run.n} {...run} />
          ))}
        </ol>
      )}
      {rest > 0 && (
        <p class="faint">{t(`The timeline has ${number(rest)} more.`, `A linha do tempo tem mais ${number(rest)}.`)}</p>
      )}
    </div>
  )
}
