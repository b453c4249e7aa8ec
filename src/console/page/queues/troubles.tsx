/** Says which queues are in trouble, why, and since when. */
import type { Trouble } from '../../../services/queues/view.ts'
import { linkToQueue, shownName } from '../queue-names.ts'
import { linkTo, linkWithin } from '../route.ts'
import { ageOf, list, number, t, timeOf } from '../words.ts'
import type { QueueOverview, SeenQueue } from './list.ts'

export function troubleNamed({ kind }: Trouble): string {
  const names: Record<Trouble['kind'], string> = {
    no_worker: t('no worker', 'sem worker'),
    untaken_job: t('untaken job', 'tarefa ignorada'),
    no_progress: t('no progress', 'sem progresso'),
    deadlock: t('deadlock', 'impasse'),
    old_lease: t('old lease', 'reserva antiga'),
    growing_backlog: t('growing backlog', 'acúmulo crescente'),
    dead_jobs: t('dead jobs', 'tarefas mortas'),
    damaged_jobs: t('damaged jobs', 'tarefas danificadas'),
    diverged: t('diverged workflows', 'workflows divergentes'),
    unconverted: t('unconverted', 'não convertida'),
  }
  return names[kind] ?? kind
}

export const lastedFor = ({ since }: Trouble, now: number): string =>
  since === undefined ? '' : ` ${t('for', 'há')}\u00a0${ageOf(Math.max(0, now - since))}`

const restOf = ({ worst, counts: { troubled } }: QueueOverview): string[] =>
  troubled > worst.length
    ? [t(`${number(troubled - worst.length)} more`, `mais ${number(troubled - worst.length)}`)]
    : []

export function troubleHeadline(overview: QueueOverview): string {
  const names = list([...overview.worst.map(({ queue }) => shownName(queue)), ...restOf(overview)])
  return t(`Trouble in ${names}`, `Problemas em ${names}`)
}

/** For the console's first page. */
export function WorstQueues({ overview }: { overview: QueueOverview }) {
  if (overview.worst.length === 0) return null
  return (
    <p class="notice bad now-troubles row">
      <b>{t('Queues in trouble:', 'Filas com problemas:')}</b>
      {overview.worst.map(({ queue, troubles }) => (
        <span key={queue}>
          <a href={linkToQueue(queue)}>{shownName(queue)}</a> ({troubles.map(troubleNamed).join(', ')})
        </span>
      ))}
      {restOf(overview).map((rest) => (
        <a key="rest" href={linkTo('queues')}>
          {rest}
        </a>
      ))}
    </p>
  )
}

function explain({ kind }: Trouble, { dead }: SeenQueue): string {
  const sentences: Record<Trouble['kind'], string> = {
    no_worker: t('Nobody works on this queue.', 'Ninguém trabalha nesta fila.'),
    untaken_job: t('Idle workers leave a ready job untaken.', 'Workers ociosos deixam de pegar uma tarefa pronta.'),
    no_progress: t('Workers take jobs, but finish none.', 'Os workers pegam tarefas, mas não concluem nenhuma.'),
    deadlock: t('A job waits for a step that waits behind it.', 'Uma tarefa espera uma etapa que está atrás dela.'),
    old_lease: t('A worker has leased a job for unusually long.', 'Um worker retém uma tarefa por tempo incomum.'),
    growing_backlog: t(
      'Jobs arrive faster than they are done.',
      'As tarefas chegam mais rápido do que são concluídas.',
    ),
    damaged_jobs: t(
      'Damage to a file has destroyed the messages of some dead jobs. They can only be dropped.',
      'Um dano em um arquivo destruiu as mensagens de algumas tarefas mortas. Elas só podem ser descartadas.',
    ),
    diverged: t(
      'The code of some workflows no longer follows their recorded path. Deploy code that does: they are tried again by themselves. Retry those that have stopped at a value that cannot be stored, and drop those whose values were erased or lost.',
      'O código de alguns workflows não segue mais o caminho registrado. Implante um código que o siga: eles são tentados de novo sozinhos. Repita os que pararam em um valor que não pode ser guardado e descarte aqueles cujos valores foram apagados ou perdidos.',
    ),
    unconverted: t(
      'Its jobs with steps or waits go on only as workflows. Stop its workers, run compasso queue convert, and start them with client.workflow. Do not convert a queue whose jobs compasso work runs.',
      'Suas tarefas com etapas ou esperas só continuam como workflows. Pare os workers, execute compasso queue convert e inicie-os com client.workflow. Não converta uma fila cujas tarefas são executadas por compasso work.',
    ),
    dead_jobs:
      dead === 1
        ? t('A job is dead.', 'Uma tarefa está morta.')
        : t(`${number(dead)} jobs are dead.`, `${number(dead)} tarefas estão mortas.`),
  }
  return sentences[kind] ?? kind
}

/** On a phone, the jobs are below the first screen. */
const revealJobs = (): void => document.querySelector('.queue-states')?.scrollIntoView()

export function Troubles({ queue, now }: { queue: SeenQueue; now: number }) {
  const large = queue.untaken_large
  return (
    <>
      {queue.troubles.map((trouble) => (
        <p key={trouble.kind} class="notice bad">
          {explain(trouble, queue)}{' '}
          {trouble.since !== undefined &&
            `${t('Since', 'Desde')} ${timeOf(trouble.since)},${lastedFor(trouble, now)}. `}
          {trouble.job !== undefined && (
            <a href={linkWithin('queues', queue.queue, trouble.job)}>
              {t('See job', 'Ver a tarefa')} {trouble.job}
            </a>
          )}
          {trouble.kind === 'dead_jobs' && (
            <a href={`${linkTo('queues', queue.queue)}?state=dead`} onClick={revealJobs}>
              {t('See the errors', 'Ver os erros')}
            </a>
          )}
          {trouble.kind === 'no_worker' &&
            large !== undefined &&
            t(
              `Job ${large} is large, and needs an up-to-date worker.`,
              `A tarefa ${large} é grande e precisa de um worker atualizado.`,
            )}
        </p>
      ))}
    </>
  )
}
