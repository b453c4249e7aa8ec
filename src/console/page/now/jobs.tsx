/** The jobs of all queues, in one line, below the queues in trouble. */
import { useState } from 'preact/hooks'
import { usePoll } from '../poll.ts'
import { type QueueOverview, readQueues } from '../queues/list.ts'
import { WorstQueues } from '../queues/troubles.tsx'
import { countOf, jobsIn, statesNamed, statesOf, toneOf } from '../queues/words.ts'
import { linkTo } from '../route.ts'
import { t } from '../words.ts'

/** The first page is open most often, and its own requests appear in the scores, so it asks seldom. */
const POLL_MS = 5000

export function Jobs() {
  const [overview, setOverview] = useState<QueueOverview | null>(null)
  usePoll(POLL_MS, async () => {
    const answer = await readQueues({ limit: '0' }).catch(() => null)
    setOverview(answer?.stale ? null : answer)
  }, [])
  return (
    <>
      {overview !== null && <WorstQueues overview={overview} />}
      <p class="now-jobs row">
        <a href={linkTo('queues')}>{t('Jobs', 'Tarefas')}</a>
        {overview === null && '–'}
        {overview?.counts.all === 0 && t('There are no queues yet.', 'Ainda não há filas.')}
        {overview !== null &&
          overview.counts.all > 0 &&
          statesOf(overview.totals).map((state) => (
            <span key={state} class={jobsIn(overview.totals, state) > 0 ? toneOf(state) : 'faint'}>
              {statesNamed(state)} <b>{countOf(overview.totals, state)}</b>
            </span>
          ))}
      </p>
    </>
  )
}
