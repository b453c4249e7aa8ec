/** A job's history. Its payload and result are shown as the JSON text of the files, so no digit is lost. */

import { useLayoutEffect, useRef, useState } from 'preact/hooks'
import type { ExtensionName } from '../../../protocol/job-fields.ts'
import type { Steps as FoundSteps, JobEvent, JobHistory } from '../../../services/queues/reads/job-history.ts'
import type { QueueView } from '../../../services/queues/view.ts'
import { ApiError, call } from '../api.ts'
import type { Message } from '../messages/composer.tsx'
import { shownPayload, shownValue } from '../payloads.ts'
import { shownName } from '../queue-names.ts'
import { type Answer, type Reading, Status, useReading } from '../reading.tsx'
import { linkTo } from '../route.ts'
import { number, t, timeOf } from '../words.ts'
import { type Action, Actions, dropOf, ifStillDead, retryOf } from './actions.tsx'
import { Failures } from './failures.tsx'
import { SendSignal } from './signal.tsx'
import { MAX_STEPS, Steps } from './steps.tsx'
import { lacksSteps, Standing, Timeline, type TimelinePage } from './timeline.tsx'
import { Waits } from './waits.tsx'
import { isClosed, outlookOf, shownState, stateNamed, toneOf } from './words.ts'

type JobReply = Answer & JobHistory & { result?: string; progress?: string }
type ShownJob = JobReply & { steps: FoundSteps; page: TimelinePage | undefined }
type LineField = 'id' | 'key' | 'dedupe' | 'priority' | ExtensionName
type Item = Message & { [Field in LineField]?: string | number } & {
  dedupe?: string
  parent?: number
  parent_queue?: string
}

/** The fields that are shown below the payload. The type requires each one that is added to protocol/job-fields.ts. */
const LINE_FIELDS: Record<LineField, true> = { id: true, key: true, dedupe: true, priority: true }

/** The `dedupe` of a step: its parent's number and queue, and its name. */
const STEP = /^(\d{1,15})\/([^/]+)\/(.*)$/s

/**
 * Each reading goes on with the search for steps where the last one has ended.
 * @param cursor for a workflow, the position after which the shown page of its timeline begins; otherwise null
 */
function useJobHistory(queue: string, n: number, cursor: number | null): Reading<ShownJob> {
  const steps = useRef<FoundSteps>({ found: [], after: 0, more: false })
  const wantsSteps = (): boolean =>
    cursor === null ? steps.current.found.length < MAX_STEPS : lacksSteps(steps.current, cursor)
  const read = async (): Promise<ShownJob> => {
    const { found, after } = steps.current
    const job = await call<JobReply>('queue.job', {
      queue,
      n,
      steps_after: wantsSteps() ? after : null,
      ...(cursor !== null && { timeline_after: cursor }),
    })
    // The reading of another page may have overtaken this one.
    if (job.steps !== undefined && !job.stale && steps.current.after === after)
      steps.current = { ...job.steps, found: [...found, ...job.steps.found] }
    return { ...job, steps: steps.current, page: job.timeline && { ...job.timeline, after: cursor! } }
  }
  return useReading(read, [], (job) => isClosed(job) && !(job.steps.more && wantsSteps()), [cursor])
}

const takeBackOf = (queue: string, n: number): Action => ({
  ...retryOf(queue, [n], t('Take back', 'Retomar do worker')),
  isPrimary: false,
  question: {
    title: t(`Take job ${n} from its worker?`, `Tirar a tarefa ${n} do seu worker?`),
    text: t(
      'It runs again from its start, and the result of this attempt is refused. A worker that hangs needs a restart.',
      'Ela roda de novo desde o início, e o resultado desta tentativa é recusado. Reinicie um worker que travou.',
    ),
  },
})

const runNowOf = (queue: string, n: number): Action => ({
  ...retryOf(queue, [n], t('Run now', 'Executar agora')),
  // The job may have become due since the last reading, and a retry would take it from its worker.
  async check() {
    const { state, stale } = await call<Answer & JobHistory>('queue.job', { queue, n })
    if (stale)
      throw new ApiError(
        'stale',
        t(
          `the servers cannot confirm that job ${n} is still delayed; try again`,
          `os servidores não conseguem confirmar que a tarefa ${n} continua adiada; tente de novo`,
        ),
      )
    if (state !== 'delayed')
      throw new ApiError('not_found', t(`job ${n} is no longer delayed`, `a tarefa ${n} não está mais adiada`))
  },
})

function cancelOf(queue: string, { n, state, diverged }: ShownJob): Action {
  const later =
    state === 'dead' || diverged
      ? t(
          ' It cannot go on now, so it cleans up only when it runs again.',
          ' Ele não pode seguir agora, e só faz a limpeza quando rodar de novo.',
        )
      : ''
  return {
    label: t('Cancel workflow', 'Cancelar workflow'),
    service: 'workflow:cancel',
    params: { queue, n },
    success:
      t('The workflow is asked to clean up and end.', 'O workflow recebeu o pedido de fazer a limpeza e terminar.') +
      later,
    question: {
      title: t('Cancel this workflow?', 'Cancelar este workflow?'),
      text:
        t(
          'Its runs are signalled and its steps are dropped. Then its code cleans up. This cannot be taken back.',
          'Suas execuções são avisadas e suas etapas são descartadas. Depois, seu código faz a limpeza. Isso não pode ser desfeito.',
        ) + later,
    },
  }
}

function actionsOf(queue: string, job: ShownJob): Action[] {
  if (isClosed(job)) return []
  const cancel = job.workflow && !job.timeline?.cancelling ? [cancelOf(queue, job)] : []
  return [...actionsOfAnyJob(queue, job), ...cancel]
}

function actionsOfAnyJob(queue: string, job: ShownJob): Action[] {
  const drop = dropOf(queue, [job.n], t('Drop', 'Descartar'))
  if (job.state === 'dead') return [retryOf(queue, [job.n], t('Retry', 'Repetir')), drop].map(ifStillDead)
  if (job.state === 'leased') return [takeBackOf(queue, job.n), drop]
  if (job.diverged) return [retryOf(queue, [job.n], t('Retry', 'Repetir')), drop]
  // A retry ends a parked job's sleeps, but no wait for a signal or a step, and no sleep of a workflow.
  const canRunNow = job.parked === undefined || (!job.workflow && job.waits_for?.some(({ kind }) => kind === 'sleep'))
  return job.state === 'delayed' && canRunNow ? [runNowOf(queue, job.n), drop] : [drop]
}

type SentPage = Answer & { items: Item[]; floor?: number }

/** If the job has no message any more, `history` says whether that has expired. */
async function readSent(queue: string, channel: string, n: number): Promise<SentPage> {
  const request = { queue, n, content: true }
  const job = await call<Answer & { item?: Item }>('queue.job', request).catch(() => null)
  if (job?.item !== undefined) return { ...job, items: [job.item] }
  return call<SentPage>('history', { channel, before: n + 1, limit: 1 })
}

export function Job({ queue: { queue, channel, workflow }, n }: { queue: QueueView; n: number }) {
  const heading = useRef<HTMLHeadingElement>(null)
  useLayoutEffect(() => {
    heading.current!.focus({ preventScroll: true })
    heading.current!.scrollIntoView()
  }, [])
  const [trail, setTrail] = useState<number[]>([])
  const reading = useJobHistory(queue, n, workflow ? (trail.at(-1) ?? 0) : null)
  const sent = useReading<SentPage>(
    () => readSent(queue, channel, n),
    [],
    ({ items, floor = 0 }) => items[0]?.n === n || n <= floor,
  )
  const job = reading.value
  const item = sent.value?.items.find((one) => one.n === n)
  const result = shownValue(job?.result, job?.large)
  const lastStack = job?.history.findLastIndex(({ stack }) => stack !== undefined)
  return (
    <section class="queue-job" aria-labelledby="job-title">
      <h2 id="job-title" ref={heading} tabIndex={-1}>
        {workflow ? 'Workflow' : t('Job', 'Tarefa')} {workflow && item?.dedupe !== undefined ? `“${item.dedupe}”` : n}{' '}
        {job !== null && <span class={toneOf(shownState(job))}>{stateNamed(shownState(job))}</span>}
      </h2>
      <Status of={reading} />
      {job !== null && (
        <>
          <p class="faint">{outlookOf(job)}</p>
          {item !== undefined && <Parent item={item} />}
          {job.workflow && <Failures job={job} />}
          <Actions actions={actionsOf(queue, job)}>
            {job.workflow && !isClosed(job) && <SendSignal queue={queue} n={n} waits={job.waits_for ?? []} />}
          </Actions>
          <Standing job={job} />
          <Waits waits={job.waits_for ?? []} />
          {job.progress !== undefined && <Text title={t('Progress', 'Progresso')} text={job.progress} />}
          {job.page === undefined ? (
            <Steps {...job.steps} />
          ) : (
            <Timeline page={job.page} steps={job.steps} running={job.running ?? []} trail={trail} onTurn={setTrail} />
          )}
          {item === undefined ? <Status of={sent} /> : <Sent item={item} isWorkflow={workflow === true} />}
          {result !== undefined && <Text title={t('Result', 'Resultado')} text={result} />}
          <h3>{t('History', 'Histórico')}</h3>
          <ol>
            {item !== undefined && (
              <li>
                <time>{timeOf(item.timestamp)}</time> {t('added', 'criada')}
              </li>
            )}
            {job.history.map((jobEvent, index) => (
              <Happened key={index} {...jobEvent} isLast={index === lastStack} />
            ))}
          </ol>
          <a href={linkTo('now', 'publications', n)}>{t('how did it get here?', 'como chegou aqui?')}</a>
        </>
      )}
    </section>
  )
}

/** A stored step may not name its parent. Then only its `dedupe` suggests one. */
function guessParent(dedupe: string): [n: number, queue: string] | [] {
  const [, n, encoded = ''] = STEP.exec(dedupe) ?? []
  const queue = new URLSearchParams(`queue=${encoded}`).get('queue')!
  // Another `dedupe` may look similar, such as a date.
  return n === undefined || encodeURIComponent(queue) !== encoded || /^\d+$/.test(queue) ? [] : [Number(n), queue]
}

function Parent({ item: { parent, parent_queue: parentQueue, dedupe = '' } }: { item: Item }) {
  const [n, queue] = parent === undefined ? guessParent(dedupe) : [parent, parentQueue]
  const name = STEP.exec(dedupe)?.[3]
  if (n === undefined || queue === undefined || name === undefined) return null
  return (
    <p class="faint">
      {t(`Step “${name}” of`, `Etapa “${name}” de`)}{' '}
      <a href={linkTo('queues', queue, n)}>
        {shownName(queue)} {n}
      </a>
    </p>
  )
}

/** A job is a message of the queue's channel. One from `publish` may have a text in place of a payload. */
function Sent({ item, isWorkflow }: { item: Item; isWorkflow: boolean }) {
  const payload = shownPayload(item)
  // The heading has a workflow's id, which is its `dedupe`. The `id` of its message would be mistaken for that.
  const fields = (Object.keys(LINE_FIELDS) as LineField[]).filter(
    (field) => !(isWorkflow && (field === 'id' || field === 'dedupe')),
  )
  return (
    <>
      {payload === undefined ? (
        <Text title={t('Message', 'Mensagem')} text={item.message} />
      ) : (
        <Text title="Payload" text={payload} />
      )}
      {isWorkflow && (
        <p class="faint">
          {t('number', 'número')} <code>{item.n}</code>
        </p>
      )}
      {fields.map(
        (field) =>
          item[field] !== undefined && (
            <p key={field} class="faint">
              {field} <code>{item[field]}</code>
            </p>
          ),
      )}
      {item.meta !== undefined && <Text title="Meta" text={item.meta} />}
    </>
  )
}

function Text({ title, text }: { title: string; text: string }) {
  return (
    <>
      <h3>{title}</h3>
      <section class="card" tabIndex={0} aria-label={title}>
        <pre>{text}</pre>
      </section>
    </>
  )
}

function Happened({
  event,
  attempt,
  timestamp,
  worker,
  error,
  stack,
  name,
  due,
  whole_key,
  isLast,
}: JobEvent & { isLast: boolean }) {
  const isPostponement = event === 'released' && due !== undefined
  return (
    <li>
      {timestamp !== undefined && <time>{timeOf(timestamp)}</time>}{' '}
      {attempt !== undefined && `${t('attempt', 'tentativa')} ${number(attempt)}: `}
      <span class={toneOf(event)}>{stateNamed(isPostponement ? 'postponed' : event)}</span>
      {whole_key && t(' with its key', ' com a sua chave')}
      {isPostponement && ` ${t('until', 'até')} ${timeOf(due)}`}
      {name !== undefined && ` “${name}”`}
      {worker !== undefined && <span class="faint"> · {worker}</span>}
      {(event === 'failed' || event === 'diverged') && <pre>{error}</pre>}
      {stack !== undefined && (
        <details open={isLast}>
          <summary>{t('stack', 'pilha')}</summary>
          <pre>{stack}</pre>
        </details>
      )}
    </li>
  )
}
