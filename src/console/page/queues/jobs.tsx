/** A page of a queue's open or finished jobs, or those that a search has found. */
import { useRef, useState } from 'preact/hooks'
import type { JobPage } from '../../../services/queues/reads/reads.ts'
import { type ApiError, call } from '../api.ts'
import { type Answer, type Reading, Status, useReading } from '../reading.tsx'
import { linkWithin, param } from '../route.ts'
import { capitalised, t } from '../words.ts'
import { Actions, dropOf, ifStillDead, retryOf } from './actions.tsx'
import { DeadGroups } from './dead.tsx'
import { JobTable, type Row } from './job-table.tsx'
import type { SeenQueue } from './list.ts'
import { Pager, useRetreat } from './pager.tsx'
import { Found, SearchBox } from './search.tsx'
import { type CountedState, statesNamed } from './words.ts'

const PAGE = 25

/** Null stands for all open jobs. */
export type Shown = CountedState | 'finished' | null

type Cursor = number | string
type Rows = Answer & { rows: Row[]; next: Cursor | null }

function filterOf(shown: Shown): object {
  if (shown === 'parked' || shown === 'diverged') return { state: 'delayed', [shown]: true }
  return { state: shown, ...(shown === 'delayed' && { plain: true }) }
}

/** Payloads and finished jobs cost a server reads of its files, so they are asked for only when they are new. */
function useRows(queue: SeenQueue, shown: Shown, cursor: Cursor | undefined): Reading<Rows> {
  const closed = useRef(0)
  closed.current = queue.done + queue.dropped
  const last = useRef<{ cursor: Cursor | undefined; closed: number; page: Rows } | null>(null)
  const ask = async (previews: boolean): Promise<Rows> => {
    const which = shown === 'finished' ? { finished: true, older: cursor } : { ...filterOf(shown), after: cursor }
    const page = await call<Answer & JobPage>('queue.jobs', {
      queue: queue.queue,
      ...which,
      limit: PAGE,
      previews,
      bodies: true,
    })
    return { stale: page.stale === true, rows: page.finished ?? page.jobs, next: page.older ?? page.next }
  }
  const refresh = async (known: Rows): Promise<Rows> => {
    const previews = new Map(known.rows.map(({ n, preview }) => [n, preview]))
    const page = await ask(false)
    if (!page.rows.every(({ n }) => previews.get(n) !== undefined)) return ask(true)
    return { ...page, rows: page.rows.map((row) => ({ ...row, preview: previews.get(row.n)! })) }
  }
  return useReading(async () => {
    const [known, count] = [last.current?.cursor === cursor ? last.current : null, closed.current]
    const isCurrent = known !== null && !known.page.stale && (cursor !== undefined || known.closed === count)
    if (shown === 'finished' && isCurrent) return known.page
    const page = await (known === null || shown === 'finished' ? ask(true) : refresh(known.page))
    last.current = { cursor, closed: count, page }
    return page
  }, [cursor])
}

type Props = { queue: SeenQueue; shown: Shown; chosen: number | null }

export function Jobs({ queue, shown, chosen }: Props) {
  const [round, setRound] = useState(0)
  const text = param('search')
  return (
    <div>
      <SearchBox state={shown} onSearch={() => setRound(round + 1)} />
      {shown === 'dead' && <DeadGroups queue={queue} />}
      {text === '' ? (
        <Listed key={shown} queue={queue} shown={shown} chosen={chosen} />
      ) : (
        <Found key={`${round} ${text}`} queue={queue} text={text} chosen={chosen} />
      )}
    </div>
  )
}

function Listed({ queue, shown, chosen }: Props) {
  const [trail, setTrail] = useState<Cursor[]>([])
  const reading = useRows(queue, shown, trail.at(-1))
  const { rows = [], next = null } = reading.value ?? {}
  useRetreat(reading.value && { rows: rows.length, next }, trail, setTrail)
  const name = queue.queue
  const title = shown === null ? t('Open jobs', 'Tarefas abertas') : `${t('Jobs', 'Tarefas')}: ${statesNamed(shown)}`
  const [older, newer] = [t('Older', 'Anteriores'), t('Newer', 'Seguintes')]
  const numbers = rows.map(({ n }) => n)
  const forDead = [
    retryOf(name, numbers, t('Retry these jobs', 'Repetir estas tarefas')),
    dropOf(name, numbers, t('Drop these jobs', 'Descartar estas tarefas')),
  ].map(ifStillDead)
  return (
    <section class="queue-jobs" aria-label={title}>
      <div class="row">
        <h2>{title}</h2>
        {queue.workflow ? <OpenById queue={name} /> : <OpenByNumber queue={name} />}
      </div>
      {shown === 'parked' && (
        <p class="lead">
          {t(
            'A parked job sleeps, or waits for a signal or a step.',
            'Uma tarefa estacionada dorme, ou espera um sinal ou uma etapa.',
          )}
        </p>
      )}
      <Status of={reading} />
      {rows.length > 0 && <JobTable queue={name} rows={rows} chosen={chosen} />}
      {reading.value?.rows.length === 0 && (
        <p class="lead">
          {next === null
            ? trail.length === 0
              ? t('None here.', 'Nenhuma aqui.')
              : t('There are no further ones.', 'Não há outras.')
            : t(
                'None in this part of the queue. There may be some in the next.',
                'Nenhuma nesta parte da fila. Pode haver na próxima.',
              )}
        </p>
      )}
      {shown === 'finished' &&
        reading.value !== null &&
        next === null &&
        queue.done + queue.dropped > trail.length * PAGE + rows.length && (
          <p class="lead">
            {t(
              'Purged, erased and expired jobs are not listed.',
              'Tarefas esvaziadas, apagadas ou expiradas não aparecem.',
            )}
          </p>
        )}
      {shown === 'waiting' && rows.length > 0 && next === null && queue.waiting > (trail.length + 1) * PAGE && (
        <p class="lead">
          {t(
            'The others are too far back to be listed, or are among the delayed jobs.',
            'As outras estão longe demais para a lista, ou entre as tarefas adiadas.',
          )}
        </p>
      )}
      <Pager
        trail={trail}
        next={next}
        onChange={setTrail}
        labels={shown === 'finished' ? [newer, older] : [older, newer]}
      />
      {shown === 'dead' && <Actions actions={rows.length > 0 ? forDead : []} />}
    </section>
  )
}

function OpenById({ queue }: { queue: string }) {
  const [problem, setProblem] = useState('')
  const open = async (event: SubmitEvent): Promise<void> => {
    event.preventDefault()
    const id = String(new FormData(event.target as HTMLFormElement).get('id'))
    const address = location.hash
    setProblem('')
    try {
      const find = (dedupe: string) => call<{ n: number }>('queue.job', { queue, dedupe })
      // A pasted id often has a space at its end, but a program may also have given it one.
      const { n } = await find(id).catch((error) =>
        [id, ''].includes(id.trim()) ? Promise.reject(error) : find(id.trim()),
      )
      // Whoever has gone elsewhere meanwhile is not brought back.
      if (location.hash === address) location.assign(linkWithin('queues', queue, n))
    } catch (error) {
      const { code, message } = error as ApiError
      const unknown = t(`No workflow has the id “${id}”.`, `Nenhum workflow tem o id “${id}”.`)
      setProblem(code === 'not_found' ? unknown : capitalised(message))
    }
  }
  const label = t('Workflow id', 'Id do workflow')
  return (
    <form class="row" onSubmit={open} onInput={() => setProblem('')}>
      <output class="bad">{problem}</output>
      <input name="id" required aria-label={label} placeholder={label} />
      <button type="submit">{t('Open', 'Abrir')}</button>
    </form>
  )
}

function OpenByNumber({ queue }: { queue: string }) {
  const open = (event: SubmitEvent): void => {
    event.preventDefault()
    location.assign(linkWithin('queues', queue, Number(new FormData(event.target as HTMLFormElement).get('n'))))
  }
  const label = t('Job number', 'Nº da tarefa')
  return (
    <form class="row" onSubmit={open}>
      <input name="n" type="number" min={1} max={1e15 - 1} required aria-label={label} placeholder={label} />
      <button type="submit">{t('Open', 'Abrir')}</button>
    </form>
  )
}
