/** One queue: what holds it up, its settings, its jobs by state, and the job that the address names. */

import { type Fact, Facts } from '../parts.tsx'
import { shownName } from '../queue-names.ts'
import { linkTo, linkWithin, param, setParams } from '../route.ts'
import { list, number, t } from '../words.ts'
import { type Action, Actions } from './actions.tsx'
import { AddJob } from './add.tsx'
import { AmqpOfQueue } from './amqp/of-queue.tsx'
import { Job } from './job.tsx'
import { Jobs, type Shown } from './jobs.tsx'
import type { QueueOverview, SeenQueue } from './list.ts'
import { Schedules } from './schedules.tsx'
import { factsOfSettings } from './settings.tsx'
import { Trends } from './trends.tsx'
import { Troubles } from './troubles.tsx'
import { countOf, jobsIn, leaseAgeOf, oldestOf, statesNamed, statesOf, toneOf } from './words.ts'

export function Queue({ queue, overview, job }: { queue: SeenQueue; overview: QueueOverview; job: number | null }) {
  // A search covers all states.
  const chosen = param('search') === '' ? param('state') : ''
  const counts = [
    ...statesOf(queue, chosen).map((state) => ({
      state,
      tone: jobsIn(queue, state) === 0 ? 'faint' : toneOf(state),
      count: countOf(queue, state),
    })),
    { state: 'finished' as const, tone: 'faint', count: number(queue.done + queue.dropped) },
  ]
  const shown: Shown = counts.find(({ state }) => state === chosen)?.state ?? null
  return (
    <>
      <Actions actions={[pauseOf(queue), purgeOf(queue)]}>
        <AddJob queue={queue} />
      </Actions>
      <Troubles queue={queue} now={overview.at} />
      <HoldUps queue={queue} />
      <Facts look="queue-facts row" facts={factsOf(queue).filter(([, value]) => value !== null)} />
      <AmqpOfQueue queue={queue.queue} />
      <Trends overview={overview} marks={queue.troubles.flatMap(({ since }) => since ?? [])} />
      <fieldset class="queue-states">
        <legend class="unseen">{t('Show only jobs in one state', 'Mostrar só as tarefas em um estado')}</legend>
        {counts.map(({ state, tone, count }) => (
          <button
            key={state}
            type="button"
            aria-pressed={state === shown}
            onClick={() => setParams({ state: state === shown ? '' : state, search: '' })}
          >
            <strong class={tone}>{count}</strong> {statesNamed(state)}
          </button>
        ))}
      </fieldset>
      <div class="queue-parts">
        {job !== null && <Job key={job} queue={queue} n={job} />}
        <Jobs queue={queue} shown={shown} chosen={job} />
      </div>
      <Schedules queue={queue} />
    </>
  )
}

const pauseOf = ({ queue, channel, paused }: SeenQueue): Action => ({
  label: paused ? t('Resume', 'Retomar') : t('Pause', 'Pausar'),
  service: 'queue.set',
  // If the queue has just been deleted, this makes it again. With `last`, it does not run its old jobs again.
  params: { queue, channel, paused: !paused, from: 'last' },
  success: paused ? t('Resumed.', 'Retomada.') : t('Paused.', 'Pausada.'),
  isPrimary: paused,
})

function purgeOf(queue: SeenQueue): Action {
  const counts = list(
    statesOf(queue)
      .filter((one) => one !== 'leased')
      .map((one) => `${countOf(queue, one)} ${statesNamed(one)}`),
  )
  return {
    label: t('Purge', 'Esvaziar'),
    service: 'queue.purge',
    params: { queue: queue.queue },
    success: t('Purged.', 'Esvaziada.'),
    question: {
      title: t(`Purge ${shownName(queue.queue)}?`, `Esvaziar ${shownName(queue.queue)}?`),
      text: t(
        `This drops all jobs that no worker has, now ${counts}. It cannot be undone.`,
        `Isto descarta todas as tarefas que não estão com um worker, agora ${counts}. Não há como desfazer.`,
      ),
    },
  }
}

function HoldUps({ queue }: { queue: SeenQueue }) {
  const { paused, limited_by: limit, held_keys: heldKeys } = queue
  return (
    <>
      {paused && (
        <p class="notice warn">
          {t('This queue is paused: workers get no jobs.', 'Esta fila está pausada: os workers não recebem tarefas.')}
        </p>
      )}
      {limit !== undefined && (
        <p class="notice faint">
          {limit === 'rate'
            ? t(
                'Jobs wait because the queue has reached its rate.',
                'As tarefas esperam porque a fila atingiu sua taxa.',
              )
            : t(
                'Jobs wait because as many are leased as its concurrency allows.',
                'As tarefas esperam porque a fila atingiu sua concorrência.',
              )}
        </p>
      )}
      {heldKeys !== undefined && (
        <p class="notice faint">
          {t('Keys held by a postponement:', 'Chaves retidas por uma postergação:')} {number(heldKeys)}.
        </p>
      )}
    </>
  )
}

function factsOf(queue: SeenQueue): Fact[] {
  const { channel, workers, oldest_lease: lease } = queue
  return [
    [t('longest wait', 'maior espera'), oldestOf(queue)],
    [
      t('oldest lease', 'reserva mais antiga'),
      lease?.ms === undefined ? '–' : <a href={linkWithin('queues', queue.queue, lease.job)}>{leaseAgeOf(queue)}</a>,
    ],
    ['workers', workers.length === 0 ? '–' : list(workers)],
    [t('dropped', 'descartadas'), number(queue.dropped)],
    [t('channel', 'canal'), <a href={linkTo('messages', 'channel', channel)}>#{shownName(channel)}</a>],
    ...factsOfSettings(queue),
  ]
}
