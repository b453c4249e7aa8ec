/** Says which queues are in trouble, why, since when, and what helps. */
import { diagnoseQueue, type QueueDiagnosis } from '../../../protocol/display/diagnosis.ts'
import { shellArguments, shellOption } from '../../../protocol/display/shell.ts'
import type { NamedQueue } from '../../queues/types.ts'
import { foundOf, nameOf, Remedy } from '../diagnosis.tsx'
import { linkToQueue, shownName } from '../queue-names.ts'
import { linkTo, linkWithin } from '../route.ts'
import { ageOf, list, number, t, timeOf } from '../words.ts'
import type { QueueOverview, SeenQueue } from './list.ts'

function diagnose(view: NamedQueue): QueueDiagnosis[] {
  const { name, vhost } = view.amqp ?? { name: view.queue }
  const inVhost = vhost === undefined ? '' : shellOption('--vhost', vhost)
  return diagnoseQueue(view, {
    name: shownName(view.queue),
    typed: (names, ...options) => shellArguments([name, ...names], inVhost, ...options),
  })
}

const reportedOf = (view: NamedQueue): QueueDiagnosis[] => diagnose(view).filter(({ isReported }) => isReported)

function lastedFor({ since, row }: QueueDiagnosis, now: number): string {
  if (since === undefined) return ''
  const words = row.isWatched ? t('for at least', 'há pelo menos') : t('for', 'há')
  return ` ${words}\u00a0${ageOf(Math.max(0, now - since))}`
}

/** The names and ages of a queue's troubles. */
export const troublesNamed = (view: NamedQueue, now: number): string =>
  reportedOf(view)
    .map((one) => nameOf(one) + lastedFor(one, now))
    .join(', ')

/** Names the dead or large job for which the others wait, if there is one. */
export const blockerNamed = (view: NamedQueue): string | undefined =>
  diagnose(view)
    .filter(({ isReported }) => !isReported)
    .map(nameOf)[0]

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
      {overview.worst.map((view) => (
        <span key={view.queue}>
          <a href={linkToQueue(view.queue)}>{shownName(view.queue)}</a> ({reportedOf(view).map(nameOf).join(', ')})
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

/** On a phone, the jobs are below the first screen. */
const revealJobs = (): void => document.querySelector('.queue-states')?.scrollIntoView()

export function Troubles({ queue, now }: { queue: SeenQueue; now: number }) {
  return (
    <>
      {diagnose(queue).map((trouble) => (
        <p key={trouble.kind} class={trouble.isReported ? 'notice bad' : 'notice warn'}>
          {foundOf(trouble)}{' '}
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
          {trouble.hasRemedy && <Remedy of={trouble} />}
        </p>
      ))}
    </>
  )
}
