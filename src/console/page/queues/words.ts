/** The words for jobs and their states. */
import type { JobEvent, JobStory } from '../../../services/queues/story.ts'
import type { OpenState, QueueView } from '../../../services/queues/view.ts'
import { ageOf, number, t, timeOf } from '../words.ts'

export const OPEN_STATES: readonly OpenState[] = ['waiting', 'leased', 'delayed', 'dead']

type Named = JobStory['state'] | JobEvent['event']

export function stateNamed(state: Named): string {
  const names: Record<Named, string> = {
    waiting: t('waiting', 'em espera'),
    leased: t('leased', 'reservada'),
    delayed: t('delayed', 'adiada'),
    dead: t('dead', 'morta'),
    done: t('done', 'concluída'),
    dropped: t('dropped', 'descartada'),
    failed: t('failed', 'falhou'),
    expired: t('the lease ran out', 'a reserva expirou'),
    released: t('given back', 'devolvida'),
    retried: t('retried', 'repetida'),
  }
  return names[state] ?? state
}

/** The same for several jobs. */
export const statesNamed = (state: OpenState): string => stateNamed(state) + (state === 'waiting' ? '' : t('', 's'))

const TONES: Partial<Record<Named, string>> = {
  leased: 'ask',
  delayed: 'warn',
  dead: 'bad',
  done: 'good',
  failed: 'bad',
  expired: 'bad',
}
export const toneOf = (state: Named): string => TONES[state] ?? ''

/** The jobs of some queues together. A queue that has not read all of its past knows only how many wait at least. */
export function countOf(queues: QueueView[], state: OpenState): string {
  const isLeast = state === 'waiting' && queues.some(({ counted }) => !counted)
  return `${isLeast ? '≥ ' : ''}${number(queues.reduce((sum, queue) => sum + queue[state], 0))}`
}

export const oldestOf = ({ oldest_ms }: QueueView): string => (oldest_ms === 0 ? '–' : ageOf(oldest_ms))

/** Who has a job and for how long, or what it waits for; empty if neither applies. */
export function outlookOf(job: Pick<JobStory, 'worker' | 'since' | 'until' | 'due' | 'behind'>): string {
  const { worker, since, until, due, behind } = job
  if (behind !== undefined) return t(`behind job ${behind}`, `atrás da tarefa ${behind}`)
  if (until !== undefined)
    return [worker, `${t('until', 'até')} ${timeOf(until)}`, since && `${t('since', 'desde')} ${timeOf(since)}`]
      .filter(Boolean)
      .join(', ')
  return due === undefined ? '' : `${t('until', 'até')} ${timeOf(due)}`
}
