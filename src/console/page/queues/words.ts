/** The words for jobs and their states. */
import { inExactUnit } from '../../../protocol/display/durations.ts'
import type { JobEvent, JobHistory } from '../../../services/queues/reads/job-history.ts'
import type { OpenState, QueueView } from '../../../services/queues/view.ts'
import { ageOf, number, t, timeOf, withUnit } from '../words.ts'
import type { SeenQueue, Totals } from './list.ts'

export const OPEN_STATES: readonly OpenState[] = ['waiting', 'leased', 'delayed', 'dead']

type Named = JobHistory['state'] | JobEvent['event'] | 'finished' | 'postponed'

export function stateNamed(state: Named): string {
  const names: Record<Named, string> = {
    waiting: t('waiting', 'em espera'),
    leased: t('leased', 'reservada'),
    delayed: t('delayed', 'adiada'),
    dead: t('dead', 'morta'),
    done: t('done', 'concluída'),
    dropped: t('dropped', 'descartada'),
    finished: t('finished', 'encerrada'),
    failed: t('failed', 'falhou'),
    expired: t('the lease ran out', 'a reserva expirou'),
    released: t('given back', 'devolvida'),
    postponed: t('postponed', 'postergada'),
    parked: t('parked', 'estacionada'),
    signalled: t('got the signal', 'recebeu o sinal'),
    retried: t('retried', 'repetida'),
    again: t('began again', 'recomeçou'),
    cancelled: t('cancelled', 'cancelado'),
    diverged: t('left its recorded path', 'saiu do caminho registrado'),
  }
  return names[state] ?? state
}

/** On the wire, a parked or diverged job is delayed, and a cancelled one is dropped. */
export const shownState = ({
  state,
  parked,
  diverged,
  cancelled,
}: Pick<JobHistory, 'state' | 'parked' | 'diverged' | 'cancelled'>): Named =>
  cancelled ? 'cancelled' : diverged ? 'diverged' : parked === undefined ? state : 'parked'

/** The name of a state for several jobs. */
export const statesNamed = (state: OpenState | 'parked' | 'finished'): string =>
  stateNamed(state) + (state === 'waiting' ? '' : t('', 's'))

export const parkedNamed = (count: number): string =>
  `${number(count)} ${count === 1 ? stateNamed('parked') : statesNamed('parked')}`

const TONES: Partial<Record<Named, string>> = {
  leased: 'ask',
  delayed: 'warn',
  dead: 'bad',
  done: 'good',
  failed: 'bad',
  expired: 'bad',
  diverged: 'bad',
}
export const toneOf = (state: Named): string => TONES[state] ?? ''

/** The jobs of some queues together. A queue that has not read all of its past knows only how many wait at least. */
export function countOf(queues: Totals[], state: OpenState): string {
  const isLeast = state === 'waiting' && queues.some(({ counted }) => !counted)
  return `${isLeast ? '≥ ' : ''}${number(queues.reduce((sum, queue) => sum + queue[state], 0))}`
}

export const oldestOf = ({ oldest_ms }: QueueView): string => (oldest_ms === 0 ? '–' : ageOf(oldest_ms))

export const leaseAgeOf = ({ oldest_lease: lease }: SeenQueue): string =>
  lease?.ms === undefined ? '–' : ageOf(lease.ms)

/** A setting's time, in the largest unit that keeps it exact. */
export const periodOf = (ms: number): string => withUnit(inExactUnit(ms, ['d', 'h', 'min', 's', 'ms']))

export const isClosed = ({ state }: Pick<JobHistory, 'state'>): boolean => state === 'done' || state === 'dropped'

export type Outlook = Pick<
  JobHistory,
  'worker' | 'since' | 'until' | 'due' | 'behind' | 'parked' | 'key_held_until' | 'diverged'
> & { ended?: number }

/** Who has a job and for how long, what it waits for, or when it has ended; empty if none of these applies. */
export function outlookOf(job: Outlook): string {
  const held =
    job.key_held_until && `${t('its key is held until', 'sua chave está retida até')} ${timeOf(job.key_held_until)}`
  return [ownOutlookOf(job), held].filter(Boolean).join(', ')
}

function ownOutlookOf({ worker, since, until, due, behind, parked, ended, diverged }: Outlook): string {
  if (diverged)
    return due === undefined
      ? t('it stays so until it is retried or dropped', 'fica assim até ser repetido ou descartado')
      : `${t('it is tried again at', 'nova tentativa em')} ${timeOf(due)}`
  if (parked !== undefined) return `${t('since', 'desde')} ${timeOf(parked)}`
  if (ended !== undefined) return [timeOf(ended), worker].filter(Boolean).join(', ')
  if (behind !== undefined) return t(`behind job ${behind}`, `atrás da tarefa ${behind}`)
  if (until !== undefined)
    return [worker, `${t('until', 'até')} ${timeOf(until)}`, since && `${t('since', 'desde')} ${timeOf(since)}`]
      .filter(Boolean)
      .join(', ')
  return due === undefined ? '' : `${t('until', 'até')} ${timeOf(due)}`
}
