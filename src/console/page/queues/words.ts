/** The words for jobs and their states. */
import { inExactUnit } from '../../../protocol/display/durations.ts'
import type { JobEvent, JobHistory } from '../../../services/queues/reads/job-history.ts'
import type { OpenState, QueueView } from '../../../services/queues/view.ts'
import { ageOf, number, t, timeOf, withUnit } from '../words.ts'
import type { SeenQueue, Totals } from './list.ts'

export const OPEN_STATES: readonly OpenState[] = ['waiting', 'leased', 'delayed', 'dead']

/** The servers count parked and diverged jobs among the delayed ones. The page counts them apart. */
export type CountedState = OpenState | 'parked' | 'diverged'

/** The states to count for these jobs. The two rare ones are left out while no job has them, unless one is chosen. */
export const statesOf = (jobs: Totals, chosen?: string): CountedState[] => [
  'waiting',
  'leased',
  'delayed',
  ...(['parked', 'diverged'] as const).filter((state) => jobs[state] || state === chosen),
  'dead',
]

export const jobsIn = (jobs: Totals, state: CountedState): number =>
  state === 'delayed' ? Math.max(0, jobs.delayed - (jobs.parked ?? 0) - (jobs.diverged ?? 0)) : (jobs[state] ?? 0)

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
export const statesNamed = (state: CountedState | 'finished'): string =>
  state === 'diverged' ? t('diverged', 'desviadas') : stateNamed(state) + (state === 'waiting' ? '' : t('', 's'))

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

/** A queue that has not read all of its past knows only how many jobs wait at least. */
export const countOf = (jobs: Totals, state: CountedState): string =>
  `${state === 'waiting' && !jobs.counted ? '≥ ' : ''}${number(jobsIn(jobs, state))}`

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
