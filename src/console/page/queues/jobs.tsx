/** A page of a queue's open or finished jobs. */
import { useRef, useState } from 'preact/hooks'
import type { JobPage } from '../../../services/queues/reads/reads.ts'
import type { FinishedJob, OpenJob, OpenState } from '../../../services/queues/view.ts'
import { ApiError, call } from '../api.ts'
import { type Answer, type Reading, Status, useReading } from '../reading.tsx'
import { linkTo } from '../route.ts'
import { Table } from '../table.tsx'
import { number, t, timeOf } from '../words.ts'
import { Actions, dropOf, retryOf } from './actions.tsx'
import type { SeenQueue } from './list.ts'
import { Pager } from './pager.tsx'
import { State } from './state.tsx'
import { statesNamed } from './words.ts'

const PAGE = 25

/** Null stands for all open jobs. */
export type Shown = OpenState | 'finished' | null

type Row = OpenJob | FinishedJob
type Cursor = number | string
type Rows = Answer & { rows: Row[]; next: Cursor | null }

/** Payloads and finished jobs cost a server reads of its files, so they are asked for only when they are new. */
function useRows(queue: SeenQueue, shown: Shown, cursor: Cursor | undefined): Reading<Rows> {
  const closed = useRef(0)
  closed.current = queue.done + queue.dropped
  const last = useRef<{ cursor: Cursor | undefined; closed: number; page: Rows } | null>(null)
  const ask = async (previews: boolean): Promise<Rows> => {
    const which = shown === 'finished' ? { finished: true, older: cursor } : { state: shown, after: cursor }
    const page = await call<Answer & JobPage>('queue.jobs', { queue: queue.queue, ...which, limit: PAGE, previews })
    // Such a server ignores the option, and lists the open jobs.
    if (shown === 'finished' && page.finished === undefined)
      throw new ApiError(
        'unavailable',
        t('a server of an earlier version has answered', 'um servidor de uma versão anterior respondeu'),
      )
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

export function Jobs({ queue, shown, chosen }: { queue: SeenQueue; shown: Shown; chosen: number | null }) {
  const [trail, setTrail] = useState<Cursor[]>([])
  const reading = useRows(queue, shown, trail.at(-1))
  const { rows = [], next = null } = reading.value ?? {}
  const name = queue.queue
  const title = shown === null ? t('Open jobs', 'Tarefas abertas') : `${t('Jobs', 'Tarefas')}: ${statesNamed(shown)}`
  const [older, newer] = [t('Older', 'Anteriores'), t('Newer', 'Seguintes')]
  const numbers = rows.map(({ n }) => n)
  const forDead = [
    retryOf(name, numbers, t('Retry these jobs', 'Repetir estas tarefas')),
    dropOf(name, numbers, t('Drop these jobs', 'Descartar estas tarefas')),
  ]
  return (
    <section class="queue-jobs" aria-label={title}>
      <div class="row">
        <h2>{title}</h2>
        <OpenByNumber queue={name} />
      </div>
      <Status of={reading} />
      {rows.length > 0 && <JobTable queue={name} rows={rows} chosen={chosen} />}
      {reading.value?.rows.length === 0 && (
        <p class="lead">
          {next === null
            ? t('None here.', 'Nenhuma aqui.')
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
          {t('The others are too far back to be listed.', 'As outras estão longe demais para a lista.')}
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

function OpenByNumber({ queue }: { queue: string }) {
  const open = (event: SubmitEvent): void => {
    event.preventDefault()
    location.assign(linkTo('queues', queue, Number(new FormData(event.target as HTMLFormElement).get('n'))))
  }
  const label = t('Job number', 'Nº da tarefa')
  return (
    <form class="row" onSubmit={open}>
      <input name="n" type="number" min={1} max={1e15 - 1} required aria-label={label} placeholder={label} />
      <button type="submit">{t('Open', 'Abrir')}</button>
    </form>
  )
}

function JobTable({ queue, rows, chosen }: { queue: string; rows: Row[]; chosen: number | null }) {
  const linkOf = ({ n, priority }: Row) => (
    <>
      <a href={linkTo('queues', queue, n)} aria-current={n === chosen}>
        {n}
      </a>
      {priority !== undefined && <small class="copy">{` ${t('priority', 'prioridade')} ${priority}`}</small>}
    </>
  )
  return (
    <Table
      look="queue-table"
      items={rows}
      keyOf={({ n }) => n}
      name={{ title: t('job', 'tarefa'), show: linkOf }}
      numbers={[
        { title: t('attempts', 'tentativas'), show: ({ attempt }) => (attempt === undefined ? '–' : number(attempt)) },
      ]}
      texts={[
        { title: t('added', 'criada'), show: ({ timestamp }) => timeOf(timestamp) },
        { title: t('state', 'estado'), show: (row) => <State job={row} /> },
        { title: 'payload', show: ({ preview }) => <code>{preview}</code> },
      ]}
    />
  )
}
