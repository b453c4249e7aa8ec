/** One queue: its settings, its open jobs by state, and the job that the address names. */
import { useState } from 'preact/hooks'
import type { OpenJob, OpenState, QueueView } from '../../../services/queues/view.ts'
import { call } from '../api.ts'
import { type Fact, Facts } from '../parts.tsx'
import { type Answer, Status, useReading } from '../reading.tsx'
import { linkTo } from '../route.ts'
import { Table } from '../table.tsx'
import { ageOf, list, number, t, timeOf } from '../words.ts'
import { Job } from './job.tsx'
import { Retry } from './retry.tsx'
import { countOf, OPEN_STATES, oldestOf, outlookOf, stateNamed, statesNamed, toneOf } from './words.ts'

const PAGE = 25

export function Queue({ queue, job }: { queue: QueueView; job: number | null }) {
  const [state, setState] = useState<OpenState | null>(null)
  return (
    <>
      <Settings queue={queue} />
      <fieldset class="queue-states">
        <legend class="unseen">{t('Show only jobs in one state', 'Mostrar só as tarefas em um estado')}</legend>
        {OPEN_STATES.map((one) => (
          <button
            key={one}
            type="button"
            aria-pressed={one === state}
            onClick={() => setState(one === state ? null : one)}
          >
            <strong class={queue[one] === 0 ? 'faint' : toneOf(one)}>{countOf([queue], one)}</strong> {statesNamed(one)}
          </button>
        ))}
      </fieldset>
      <div class="queue-parts">
        {job !== null && <Job key={job} queue={queue} n={job} />}
        <Jobs key={state} queue={queue.queue} state={state} chosen={job} />
      </div>
    </>
  )
}

function Settings({ queue }: { queue: QueueView }) {
  const { channel, workers, limit } = queue
  const facts: Fact[] = [
    [t('channel', 'canal'), <a href={linkTo('messages', 'channel', channel)}>#{channel}</a>],
    [t('lease', 'reserva'), ageOf(queue.lease_ms)],
    [t('attempts', 'tentativas'), queue.attempts === 0 ? t('no limit', 'sem limite') : number(queue.attempts)],
    [t('limit', 'limite'), limit > 0 ? number(limit) : null],
    [t('order', 'ordem'), queue.serial ? t('serial', 'em série') : null],
    [t('done', 'concluídas'), number(queue.done)],
    [t('failed attempts', 'falhas'), number(queue.failed)],
    [t('dropped', 'descartadas'), number(queue.dropped)],
    [t('oldest', 'mais antiga'), oldestOf(queue)],
    ['workers', workers.length === 0 ? '–' : list(workers)],
  ]
  return (
    <>
      {queue.paused && (
        <p class="notice warn">
          {t('This queue is paused: workers get no jobs.', 'Esta fila está pausada: os workers não recebem tarefas.')}
        </p>
      )}
      {queue.held_by !== undefined && (
        <p class="notice warn">
          {t('Other jobs wait behind the dead job', 'Outras tarefas esperam atrás da tarefa morta')}{' '}
          <a href={linkTo('queues', queue.queue, queue.held_by)}>{queue.held_by}</a>.
        </p>
      )}
      <Facts look="queue-facts row" facts={facts.filter(([, value]) => value !== null)} />
    </>
  )
}

function Jobs({ queue, state, chosen }: { queue: string; state: OpenState | null; chosen: number | null }) {
  /** Where each later page begins that was opened. */
  const [afters, setAfters] = useState<number[]>([])
  const after = afters.at(-1)
  const reading = useReading<Answer & { jobs: OpenJob[]; next: number | null }>(
    () => call('queue.jobs', { queue, state, after, limit: PAGE }),
    [after],
  )
  const { jobs = [], next = null } = reading.value ?? {}
  const title = state === null ? t('Open jobs', 'Tarefas abertas') : `${t('Jobs', 'Tarefas')}: ${statesNamed(state)}`
  const open = (event: SubmitEvent): void => {
    event.preventDefault()
    location.assign(linkTo('queues', queue, Number(new FormData(event.target as HTMLFormElement).get('n'))))
  }
  const numberLabel = t('Job number', 'Nº da tarefa')
  return (
    <section class="queue-jobs" aria-label={title}>
      <div class="row">
        <h2>{title}</h2>
        <form class="row" onSubmit={open}>
          <input
            name="n"
            type="number"
            min={1}
            max={1e15 - 1}
            required
            aria-label={numberLabel}
            placeholder={numberLabel}
          />
          <button type="submit">{t('Open', 'Abrir')}</button>
        </form>
      </div>
      <Status of={reading} />
      {jobs.length > 0 && <JobTable queue={queue} jobs={jobs} chosen={chosen} />}
      {reading.value?.jobs.length === 0 && <p class="lead">{t('None here.', 'Nenhuma aqui.')}</p>}
      <div class="row">
        {(after !== undefined || next !== null) && (
          <>
            <button type="button" disabled={after === undefined} onClick={() => setAfters(afters.slice(0, -1))}>
              {t('Older', 'Anteriores')}
            </button>
            <button type="button" disabled={next === null} onClick={() => setAfters([...afters, next!])}>
              {t('Newer', 'Seguintes')}
            </button>
          </>
        )}
        {state === 'dead' && (
          <Retry queue={queue} jobs={jobs.map(({ n }) => n)} label={t('Retry these jobs', 'Repetir estas tarefas')} />
        )}
      </div>
    </section>
  )
}

function JobTable({ queue, jobs, chosen }: { queue: string; jobs: OpenJob[]; chosen: number | null }) {
  const linkOf = ({ n }: OpenJob) => (
    <a href={linkTo('queues', queue, n)} aria-current={n === chosen}>
      {n}
    </a>
  )
  const stateOf = (job: OpenJob) => (
    <>
      <span class={toneOf(job.state)}>{stateNamed(job.state)}</span> <span class="faint">{outlookOf(job)}</span>
      {job.error !== undefined && <code>{job.error}</code>}
    </>
  )
  return (
    <Table
      items={jobs}
      keyOf={({ n }) => n}
      name={{ title: t('job', 'tarefa'), show: linkOf }}
      numbers={[{ title: t('attempts', 'tentativas'), show: ({ attempt }) => number(attempt) }]}
      texts={[
        { title: t('added', 'criada'), show: ({ timestamp }) => timeOf(timestamp) },
        { title: t('state', 'estado'), show: stateOf },
      ]}
    />
  )
}
