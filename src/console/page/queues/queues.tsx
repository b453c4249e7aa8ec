/** The page Queues. `#queues` lists them, `#queues/emails` shows one, and `#queues/emails/12` a job of it. */
import { FirstSteps, Search } from '../parts.tsx'
import { linkToQueue, shownName } from '../queue-names.ts'
import { Status, useReading } from '../reading.tsx'
import { linkTo, param, route, setParams } from '../route.ts'
import { isOnManagementPort } from '../session.tsx'
import { Table } from '../table.tsx'
import { list, number, t } from '../words.ts'
import { Adding } from './amqp/adding.tsx'
import { type QueueOverview, readQueues, type SeenQueue } from './list.ts'
import { Queue } from './queue.tsx'
import { Schedules } from './schedules.tsx'
import { rangeMs, Trends } from './trends.tsx'
import { blockerNamed, troubleHeadline, troublesNamed } from './troubles.tsx'
import { countOf, jobsIn, leaseAgeOf, OPEN_STATES, oldestOf, statesNamed, statesOf, toneOf } from './words.ts'

const MAX_WORKERS = 3
/** A shorter list needs no search. */
const SEARCHED_FROM = 10

export function Queues() {
  const [, name = '', job = ''] = route.value
  const vhost = param('vhost')
  const query = {
    range_ms: String(rangeMs()),
    ...(name === '' ? { filter: param('filter') } : { queue: name, ...(vhost && { vhost }) }),
  }
  const reading = useReading(() => readQueues(query), [name, vhost], undefined, Object.values(query))
  const overview = reading.value
  const chosen = overview?.queues.find(({ queue, amqp }) => queue === name || amqp?.name === name)
  return (
    <div class="queues">
      {name !== '' && <a href={linkTo('queues')}>‹ {t('All queues', 'Todas as filas')}</a>}
      <h1>{shownName(chosen?.queue ?? name) || headlineOf(overview)}</h1>
      <Status of={reading} />
      {name === '' && isOnManagementPort() && <Adding kinds={['queue']} />}
      {overview === null ? null : chosen !== undefined ? (
        <Queue
          key={chosen.queue}
          queue={chosen}
          overview={overview}
          job={/^\d{1,15}$/.test(job) ? Number(job) : null}
        />
      ) : name !== '' ? (
        <p class="lead">{t('There is no queue of this name.', 'Não há fila com este nome.')}</p>
      ) : overview.counts.all === 0 ? (
        !isOnManagementPort() && <Beginning />
      ) : (
        <Overview overview={overview} />
      )}
      {name === '' && isOnManagementPort() && (
        <p class="lead">
          {t(
            'A queue appears here when you add it or a program declares it. You can delete it, and find temporary queues, exchanges and connections, on the page',
            'Uma fila aparece aqui quando você a adiciona ou um programa a declara. Para apagá-la, ou ver filas temporárias, exchanges e conexões, use a página',
          )}{' '}
          <a href={linkTo('amqp')}>AMQP</a>.
        </p>
      )}
    </div>
  )
}

function headlineOf(overview: QueueOverview | null): string {
  if (overview?.counts.all === 0) return t('There are no queues yet', 'Ainda não há filas')
  return overview?.counts.troubled ? troubleHeadline(overview) : t('Queues', 'Filas')
}

function Beginning() {
  const commands = ['queue set emails', `enqueue emails '{"to": "ana"}'`, 'work emails -- cat']
  const text = t(
    'A queue gives jobs to workers, and keeps each job until one of them has done it. Make a queue, add a job and start a worker in a terminal, and watch them here:',
    'Uma fila entrega tarefas a workers e guarda cada uma até que um deles a conclua. Crie uma fila, adicione uma tarefa e inicie um worker em um terminal, e acompanhe aqui:',
  )
  return <FirstSteps text={text} commands={commands} manual="docs/guide/jobs.md" />
}

function Overview({ overview }: { overview: QueueOverview }) {
  const { at, queues } = overview
  const { all, matching } = overview.counts
  const search = param('filter')
  const counts = statesOf(overview.totals).map((state) => ({
    title: statesNamed(state),
    show: (queue: SeenQueue) => (
      <span class={jobsIn(queue, state) === 0 ? 'faint' : toneOf(state)}>{countOf(queue, state)}</span>
    ),
  }))
  return (
    <>
      <div class="queue-overview">
        <p class="lead">
          {t(
            'A job waits until a worker leases it. After a failure it is delayed, and after its last attempt it is dead until you retry it.',
            'Uma tarefa espera até que um worker a reserve. Após uma falha ela é adiada, e após a última tentativa fica morta até você repeti-la.',
          )}
        </p>
        <Trends overview={overview} />
        {(all >= SEARCHED_FROM || search !== '') && (
          <Search
            label={t('Find a queue', 'Buscar uma fila')}
            value={search}
            onInput={(filter) => setParams({ filter })}
          />
        )}
        <Table<SeenQueue>
          look="queue-list"
          items={queues}
          keyOf={({ queue }) => queue}
          name={{ title: t('queue', 'fila'), show: (queue) => <Name queue={queue} now={at} /> }}
          numbers={[
            ...counts,
            { title: t('longest wait', 'maior espera'), show: oldestOf },
            { title: t('oldest lease', 'maior reserva'), show: leaseAgeOf },
          ]}
          texts={[{ title: 'workers', show: workersOf }]}
        />
        <p class="lead" role="status">
          {matching === 0 && t('No queue has this in its name.', 'Nenhuma fila tem isso no nome.')}
          {matching > queues.length &&
            t(
              `These are ${queues.length} of ${number(matching)} queues. Search for the others.`,
              `Estas são ${queues.length} de ${number(matching)} filas. Use a busca para ver as outras.`,
            )}
        </p>
      </div>
      <Schedules />
    </>
  )
}

function Name({ queue, now }: { queue: SeenQueue; now: number }) {
  const [tone, remark] = remarkOn(queue) ?? []
  return (
    <>
      <a href={linkToQueue(queue.queue)}>{shownName(queue.queue)}</a>
      {queue.troubles.length > 0 && <small class="bad"> {troublesNamed(queue, now)}</small>}
      {remark !== undefined && <small class={tone}> {remark}</small>}
    </>
  )
}

/** Why no job of a queue moves. */
function remarkOn(queue: SeenQueue): [tone: string, text: string] | null {
  if (queue.paused) return ['warn', t('paused', 'pausada')]
  const blocker = blockerNamed(queue)
  if (blocker !== undefined) return ['warn', blocker]
  if (queue.limited_by === 'rate') return ['faint', t('at its rate', 'no limite da taxa')]
  if (queue.limited_by === 'concurrency') return ['faint', t('at its concurrency', 'no limite da concorrência')]
  if (queue.failing && queue.troubles.length === 0) return ['warn', t('failing', 'falhando')]
  if (queue.held_keys !== undefined) return ['faint', t('held keys', 'chaves retidas')]
  const isIdle = OPEN_STATES.every((state) => queue[state] === 0) && queue.workers.length === 0
  return isIdle ? ['faint', t('idle', 'ociosa')] : null
}

function workersOf({ workers }: SeenQueue): string {
  const more = workers.length - MAX_WORKERS
  if (workers.length === 0) return '–'
  return list(more > 0 ? [...workers.slice(0, MAX_WORKERS), t(`${more} more`, `mais ${more}`)] : workers)
}
