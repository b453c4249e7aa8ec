/** A workflow's past. The servers list its own events in pages, and this file puts its steps between them. */
import type { ComponentChildren } from 'preact'
import { useRef } from 'preact/hooks'
import type {
  FoundStep,
  JobHistory,
  RunUnderWay,
  Steps,
  TimelineEvent,
} from '../../../services/queues/reads/job-history.ts'
import { call } from '../api.ts'
import { shownWithDates } from '../payloads.ts'
import { shownName } from '../queue-names.ts'
import { type Answer, useReading } from '../reading.tsx'
import { linkTo } from '../route.ts'
import { number, t, timeOf } from '../words.ts'
import { Pager } from './pager.tsx'
import { State } from './state.tsx'
import { isClosed, stateNamed } from './words.ts'

const PAGE = 25
/** A longer value is folded. */
const SHORT_VALUE = 160
/** The libraries append the round and the index to the name of a step that repeats. */
const STEP_SUFFIX = /#\d+\.\d+$/

/** The reply's `timeline`, with the position after which it was asked for. */
export type TimelinePage = NonNullable<JobHistory['timeline']> & { after: number }

/** Whether the page that begins after this position may need further steps. */
export const lacksSteps = ({ found }: Steps, after: number): boolean =>
  found.filter(({ n }) => n > after).length <= PAGE

function merge({ events, next, after, from }: TimelinePage, { found }: Steps) {
  const steps = found.filter(({ n }) => n > Math.max(after, from) && (next === null || n < next))
  const all = [...events, ...steps].sort((a, b) => a.n - b.n)
  // Waits that were begun together have one position, and stay on one page.
  const rows = all.filter(({ n }) => n <= (all[PAGE - 1]?.n ?? n))
  return { rows, next: rows.length < all.length ? rows.at(-1)!.n : next }
}

type Props = {
  page: TimelinePage
  steps: Steps
  running: RunUnderWay[]
  trail: number[]
  onTurn(trail: number[]): void
}

export function Timeline({ page, steps, running, trail, onTurn }: Props) {
  const { rows, next } = merge(page, steps)
  const isCurrent = page.after === (trail.at(-1) ?? 0)
  const isSearching = steps.more && lacksSteps(steps, page.after)
  return (
    <div class="queue-timeline">
      <h3>{t('Timeline', 'Linha do tempo')}</h3>
      <ol>
        {rows.map((row, index) =>
          'kind' in row ? <Event key={`${row.n} ${index}`} {...row} /> : <Step key={row.n} {...row} />,
        )}
        {next === null && running.map((run, index) => <Running key={`running ${index}`} {...run} />)}
      </ol>
      {isSearching && <p class="faint">{t('Looking for steps…', 'Procurando etapas…')}</p>}
      {!isSearching && rows.length + running.length === 0 && (
        <p class="faint">{t('Nothing is recorded.', 'Nada foi registrado.')}</p>
      )}
      <Pager trail={trail} next={isCurrent ? next : null} onChange={onTurn} />
    </div>
  )
}

/** What a workflow is doing, which a long timeline has only in its last page. */
export function Standing({ job: { running = [], timeline } }: { job: Pick<JobHistory, 'running' | 'timeline'> }) {
  return (
    <div class="queue-standing">
      {timeline?.cancelling && (
        <p class="warn">
          {t('It is cancelled, and ends when it has cleaned up.', 'Foi cancelado, e termina depois da limpeza.')}
        </p>
      )}
      {running.length > 0 && (
        <ol>
          {running.map((run, index) => (
            <Running key={index} {...run} />
          ))}
        </ol>
      )}
    </div>
  )
}

function Running({ name, attempt, since }: RunUnderWay) {
  return (
    <Row time={since} tone="ask" value={undefined}>
      {t('run', 'execução')} <b>“{name}”</b>{' '}
      <span class="ask">
        {t(`attempt ${number(attempt)} is under way`, `a tentativa ${number(attempt)} está em andamento`)}
      </span>
    </Row>
  )
}

type RowProps = {
  time: number | undefined
  tone: string
  value: string | undefined
  stack?: string | undefined
  children: ComponentChildren
}

function Row({ time, tone, value, stack, children }: RowProps) {
  return (
    <li data-tone={tone}>
      {time !== undefined && <time>{timeOf(time)}</time>} {children}
      {value !== undefined && value.length <= SHORT_VALUE && <pre>{value}</pre>}
      {value !== undefined && value.length > SHORT_VALUE && (
        <details>
          <summary>
            <code>{value.slice(0, SHORT_VALUE).toWellFormed()}…</code>
          </summary>
          <section class="card" tabIndex={0}>
            <pre>{value}</pre>
          </section>
        </details>
      )}
      {stack !== undefined && (
        <details class="queue-stack">
          <summary>{t('stack', 'pilha')}</summary>
          <pre>{stack}</pre>
        </details>
      )}
    </li>
  )
}

function outcomeNamed({ kind, outcome }: TimelineEvent): string {
  if (outcome === 'timeout') return kind === 'deadline' ? t('passed', 'venceu') : t('timed out', 'expirou')
  return kind === 'run' ? t('cancelled', 'cancelada') : t('lost or cancelled', 'perdida ou cancelada')
}

function toneOfEvent({ kind, outcome, error }: TimelineEvent): string {
  if (error !== undefined) return 'bad'
  if (outcome !== undefined || kind === 'cancel' || kind === 'rewind') return 'warn'
  return kind === 'run' ? 'good' : kind === 'signal' ? 'ask' : ''
}

export function Event(event: TimelineEvent) {
  const { kind, name, timestamp, until, outcome, attempt, error, stack, result, large } = event
  const kinds = {
    run: t('run', 'execução'),
    sleep: t('sleep', 'pausa'),
    wait: t('wait for', 'espera por'),
    signal: t('signal', 'sinal'),
    again: stateNamed('again'),
    deadline: t('deadline', 'prazo'),
    cancel: t('asked to cancel', 'pedido de cancelamento'),
    rewind: t('retried from an earlier outcome', 'repetido a partir de um resultado anterior'),
  }
  const ends = kind === 'wait' ? t('at most until', 'no máximo até') : t('until', 'até')
  return (
    <Row
      time={timestamp}
      tone={toneOfEvent(event)}
      stack={stack}
      value={error ?? shownWithDates(result as string | undefined, large)}
    >
      {kinds[kind]} {name !== undefined && <b>“{name}”</b>}{' '}
      {until !== undefined && <span class="faint">{`${ends} ${timeOf(until)}`}</span>}
      {outcome !== undefined && <span class="warn"> {outcomeNamed(event)}</span>}
      {attempt !== undefined && (
        <span class="bad">{t(`attempt ${number(attempt)} failed`, `a tentativa ${number(attempt)} falhou`)}</span>
      )}
    </Row>
  )
}

type StepJob = Answer & JobHistory & { result?: string }

/** A step is a job of another queue. Only its message says when it was added, so that is read once. */
export function Step({ queue, n, name }: FoundStep) {
  const added = useRef<number | undefined>(undefined)
  const read = async (): Promise<StepJob> => {
    const job = await call<StepJob>('queue.job', { queue, n, content: added.current === undefined })
    added.current ??= job.item?.timestamp as number | undefined
    return job
  }
  const { value: job, problem } = useReading(read, [], isClosed)
  // A dead step is dropped when its workflow goes on, and then only its history has the error.
  const error = job?.state === 'done' ? undefined : job?.history.findLast((event) => event.error)?.error
  const tone = job?.state === 'done' ? 'good' : error === undefined ? '' : 'bad'
  const value = error ?? shownWithDates(job?.result, job?.large)
  return (
    <Row time={added.current} tone={tone} value={value}>
      {t('step', 'etapa')}{' '}
      <a href={linkTo('queues', queue, n)}>
        <b>{name === undefined ? n : `“${name.replace(STEP_SUFFIX, '')}”`}</b>
      </a>{' '}
      <span class="faint">{`${t('in', 'em')} ${shownName(queue)}`}</span>{' '}
      {problem !== null ? (
        <span class="warn">{problem.message}</span>
      ) : (
        job !== null && <State job={withoutError(job)} />
      )}
    </Row>
  )
}

const withoutError = ({ error: _, ...job }: StepJob): Omit<StepJob, 'error'> => job
