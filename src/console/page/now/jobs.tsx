/** The jobs of all queues, in one line. */
import { useState } from 'preact/hooks'
import { usePoll } from '../poll.ts'
import { readQueues, type SeenQueue } from '../queues/list.ts'
import { countOf, OPEN_STATES, statesNamed, toneOf, unattendedIn } from '../queues/words.ts'
import { linkTo } from '../route.ts'
import { t } from '../words.ts'

/** The first page is open most often, and its own requests appear in the scores, so it asks seldom. */
const POLL_MS = 5000

export function Jobs() {
  const [queues, setQueues] = useState<SeenQueue[] | null>(null)
  usePoll(POLL_MS, async () => {
    const answer = await readQueues().catch(() => null)
    setQueues(answer === null || answer.stale ? null : answer.queues)
  }, [])
  const warning = unattendedIn(queues ?? [])
  return (
    <p class="now-jobs row">
      <a href={linkTo('queues')}>{t('Jobs', 'Tarefas')}</a>
      {queues === null && '–'}
      {queues?.length === 0 && t('There are no queues yet.', 'Ainda não há filas.')}
      {queues !== null &&
        queues.length > 0 &&
        OPEN_STATES.map((state) => (
          <span key={state} class={queues.some((queue) => queue[state] > 0) ? toneOf(state) : 'faint'}>
            {statesNamed(state)} <b>{countOf(queues, state)}</b>
          </span>
        ))}
      {warning !== null && <b class="bad">{warning}</b>}
    </p>
  )
}
