/** The page Queues. `#queues` lists them, `#queues/emails` shows one, and `#queues/emails/12` a job of it. */
import { useState } from 'preact/hooks'
import type { QueueView } from '../../../services/queues/view.ts'
import { FirstSteps, Search } from '../parts.tsx'
import { Status, useReading } from '../reading.tsx'
import { linkTo, route } from '../route.ts'
import { Table } from '../table.tsx'
import { list, number, t } from '../words.ts'
import { readQueues } from './list.ts'
import { Queue } from './queue.tsx'
import { countOf, OPEN_STATES, oldestOf, statesNamed, toneOf } from './words.ts'

const MAX_ROWS = 100
const MAX_WORKERS = 3
/** A shorter list needs no search. */
const SEARCHED_FROM = 10

export function Queues() {
  const [, name = '', job = ''] = route.value
  const reading = useReading(readQueues, [])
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

function headlineOf(queues: QueueView[] | undefined): string {
  if (queues === undefined) return t('Queues', 'Filas')
  if (queues.length === 0) return t('There are no queues yet', 'Ainda não há filas')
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
  return <FirstSteps text={text} commands={commands} manual="docs/queues.md" />
}

function Overview({ queues }: { queues: QueueView[] }) {
  const [search, setSearch] = useState('')
  const found = queues.filter(({ queue }) => queue.toLowerCase().includes(search.toLowerCase()))
  // Dead jobs must not hide behind the last row.
  const shown = found.length > MAX_ROWS ? found.toSorted((a, b) => Math.sign(b.dead) - Math.sign(a.dead)) : found
  const counts = OPEN_STATES.map((state) => ({
    title: statesNamed(state),
    show: (queue: QueueView) => (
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
      {(queues.length >= SEARCHED_FROM || search !== '') && (
        <Search label={t('Find a queue', 'Buscar uma fila')} value={search} onInput={setSearch} />
      )}
      <Table<QueueView>
        look="queue-list"
        items={shown.slice(0, MAX_ROWS)}
        keyOf={({ queue }) => queue}
        name={{ title: t('queue', 'fila'), show: Name }}
        numbers={[...counts, { title: t('oldest', 'mais antiga'), show: oldestOf }]}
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
    </>
  )
}

function Name({ queue, paused }: QueueView) {
  return (
    <>
      <a href={linkTo('queues', queue)}>{queue}</a>
      {paused && <small class="warn"> {t('paused', 'pausada')}</small>}
    </>
  )
}

function workersOf({ workers }: QueueView): string {
  const more = workers.length - MAX_WORKERS
  if (workers.length === 0) return '–'
  return list(more > 0 ? [...workers.slice(0, MAX_WORKERS), t(`${more} more`, `mais ${more}`)] : workers)
}
