/** The page Queues. `#queues` lists them, `#queues/emails` shows one, and `#queues/emails/12` a job of it. */
import { useState } from 'preact/hooks'
import { FirstSteps, Search } from '../parts.tsx'
import { Status, useReading } from '../reading.tsx'
import { linkTo, route } from '../route.ts'
import { Table } from '../table.tsx'
import { list, number, t } from '../words.ts'
import { readQueues, type SeenQueue } from './list.ts'
import { Queue } from './queue.tsx'
import { ALL, isFailing, samplesOf } from './samples.ts'
import { Schedules } from './schedules.tsx'
import { Trends } from './trends.tsx'
import { countOf, leaseAgeOf, OPEN_STATES, oldestOf, statesNamed, toneOf, unattendedIn } from './words.ts'

const MAX_ROWS = 100
const MAX_WORKERS = 3
/** A shorter list needs no search. */
const SEARCHED_FROM = 10

export function Queues() {
  const [, name = '', job = ''] = route.value
  const reading = useReading(() => readQueues(name || undefined), [name])
  const queues = reading.value?.queues
  const chosen = queues?.find(({ queue }) => queue === name)
  return (
    <div class="queues">
      {name !== '' && <a href={linkTo('queues')}>‹ {t('All queues', 'Todas as filas')}</a>}
      <h1>{name || headlineOf(queues)}</h1>
      <Status of={reading} />
      {queues === undefined ? null : chosen !== undefined ? (
        <Queue key={name} queue={chosen} job={/^\d{1,15}$/.test(job) ? Number(job) : null} />
      ) : name !== '' ? (
        <p class="lead">{t('There is no queue of this name.', 'Não há fila com este nome.')}</p>
      ) : queues.length === 0 ? (
        <Beginning />
      ) : (
        <Overview queues={queues} />
      )}
    </div>
  )
}

function headlineOf(queues: SeenQueue[] | undefined): string {
  if (queues === undefined) return t('Queues', 'Filas')
  if (queues.length === 0) return t('There are no queues yet', 'Ainda não há filas')
  const warning = unattendedIn(queues)
  if (warning !== null) return warning
  const dead = queues.reduce((sum, queue) => sum + queue.dead, 0)
  if (dead === 0) return t('Queues', 'Filas')
  if (dead === 1) return t('A job is dead', 'Uma tarefa está morta')
  return t(`${number(dead)} jobs are dead`, `${number(dead)} tarefas estão mortas`)
}

function Beginning() {
  const commands = ['queue set emails', `enqueue emails '{"to": "ana"}'`, 'work emails -- cat']
  const text = t(
    'A queue gives jobs to workers, and keeps each job until one of them has done it. Make a queue, add a job and start a worker in a terminal, and watch them here:',
    'Uma fila entrega tarefas a workers e guarda cada uma até que um deles a conclua. Crie uma fila, adicione uma tarefa e inicie um worker em um terminal, e acompanhe aqui:',
  )
  return <FirstSteps text={text} commands={commands} manual="docs/guide/jobs.md" />
}

const troubleOf = ({ unattended, dead, waiting, leased }: SeenQueue): number =>
  unattended ? 3 : dead > 0 ? 2 : Math.sign(waiting + leased)

function Overview({ queues }: { queues: SeenQueue[] }) {
  const [search, setSearch] = useState('')
  const found = queues.filter(({ queue }) => queue.toLowerCase().includes(search.toLowerCase()))
  // Trouble must not hide behind the last row.
  const shown = found.length > MAX_ROWS ? found.toSorted((a, b) => troubleOf(b) - troubleOf(a)) : found
  const counts = OPEN_STATES.map((state) => ({
    title: statesNamed(state),
    show: (queue: SeenQueue) => (
      <span class={queue[state] === 0 ? 'faint' : toneOf(state)}>{countOf([queue], state)}</span>
    ),
  }))
  return (
    <>
      <p class="lead">
        {t(
          'A job waits until a worker leases it. After a failure it is delayed, and after its last attempt it is dead until you retry it.',
          'Uma tarefa espera até que um worker a reserve. Após uma falha ela é adiada, e após a última tentativa fica morta até você repeti-la.',
        )}
      </p>
      <Trends samples={samplesOf(ALL)} />
      {(queues.length >= SEARCHED_FROM || search !== '') && (
        <Search label={t('Find a queue', 'Buscar uma fila')} value={search} onInput={setSearch} />
      )}
      <Table<SeenQueue>
        look="queue-list"
        items={shown.slice(0, MAX_ROWS)}
        keyOf={({ queue }) => queue}
        name={{ title: t('queue', 'fila'), show: Name }}
        numbers={[
          ...counts,
          { title: t('longest wait', 'maior espera'), show: oldestOf },
          { title: t('oldest lease', 'maior reserva'), show: leaseAgeOf },
        ]}
        texts={[{ title: 'workers', show: workersOf }]}
      />
      <p class="lead" role="status">
        {found.length === 0 && t('No queue has this in its name.', 'Nenhuma fila tem isso no nome.')}
        {found.length > MAX_ROWS &&
          t(
            `These are ${MAX_ROWS} of ${number(found.length)} queues. Search for the others.`,
            `Estas são ${MAX_ROWS} de ${number(found.length)} filas. Use a busca para ver as outras.`,
          )}
      </p>
      <Schedules queues={queues} />
    </>
  )
}

function Name(queue: SeenQueue) {
  const [tone, remark] = remarkOn(queue) ?? []
  return (
    <>
      <a href={linkTo('queues', queue.queue)}>{queue.queue}</a>
      {remark !== undefined && <small class={tone}> {remark}</small>}
    </>
  )
}

/** Why no job of a queue moves. */
function remarkOn(queue: SeenQueue): [tone: string, text: string] | null {
  if (queue.unattended) return ['bad', t('no worker', 'sem worker')]
  if (queue.paused) return ['warn', t('paused', 'pausada')]
  if (queue.held_by !== undefined) return ['warn', t('held by a dead job', 'presa por uma tarefa morta')]
  if (queue.limited_by === 'rate') return ['faint', t('at its rate', 'no limite da taxa')]
  if (queue.limited_by === 'concurrency') return ['faint', t('at its concurrency', 'no limite da concorrência')]
  if (isFailing(queue.queue)) return ['warn', t('failing', 'falhando')]
  const isIdle = OPEN_STATES.every((state) => queue[state] === 0) && queue.workers.length === 0
  return isIdle ? ['faint', t('idle', 'ociosa')] : null
}

function workersOf({ workers }: SeenQueue): string {
  const more = workers.length - MAX_WORKERS
  if (workers.length === 0) return '–'
  return list(more > 0 ? [...workers.slice(0, MAX_WORKERS), t(`${more} more`, `mais ${more}`)] : workers)
}
