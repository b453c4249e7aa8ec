/** A job's story. Its payload and result are shown as the JSON text of the files, so no digit is lost. */
import { useLayoutEffect, useRef } from 'preact/hooks'
import type { JobEvent, JobStory } from '../../../services/queues/story.ts'
import type { QueueView } from '../../../services/queues/view.ts'
import { call } from '../api.ts'
import type { Message } from '../messages/composer.tsx'
import { type Answer, Status, useReading } from '../reading.tsx'
import { linkTo } from '../route.ts'
import { number, t, timeOf } from '../words.ts'
import { Retry } from './retry.tsx'
import { outlookOf, stateNamed, toneOf } from './words.ts'

type Story = Answer & JobStory & { result?: string }
type Item = Message & { key?: string; dedupe?: string }

export function Job({ queue: { queue, channel }, n }: { queue: QueueView; n: number }) {
  const heading = useRef<HTMLHeadingElement>(null)
  useLayoutEffect(() => heading.current!.focus(), [])
  const reading = useReading<Story>(
    () => call('queue.job', { queue, n }),
    [],
    ({ state }) => state === 'done' || state === 'dropped',
  )
  const sent = useReading<Answer & { items: Item[]; floor?: number }>(
    () => call('history', { channel, before: n + 1, limit: 1 }),
    [],
    ({ items, floor = 0 }) => items[0]?.n === n || n <= floor,
  )
  const story = reading.value
  const item = sent.value?.items.find((one) => one.n === n)
  return (
    <section class="queue-job" aria-labelledby="job-title">
      <h2 id="job-title" ref={heading} tabIndex={-1}>
        {t('Job', 'Tarefa')} {n} {story !== null && <span class={toneOf(story.state)}>{stateNamed(story.state)}</span>}
      </h2>
      <Status of={reading} />
      {story !== null && (
        <>
          <p class="faint">{outlookOf(story)}</p>
          <div class="row">
            <Retry
              queue={queue}
              jobs={story.state === 'dead' || story.state === 'delayed' ? [n] : []}
              label={story.state === 'dead' ? t('Retry', 'Repetir') : t('Run now', 'Executar agora')}
            />
          </div>
          {item === undefined ? <Status of={sent} /> : <Sent item={item} />}
          {story.result !== undefined && <Text title={t('Result', 'Resultado')} text={story.result} />}
          <h3>{t('Story', 'História')}</h3>
          <ol>
            {item !== undefined && (
              <li>
                <time>{timeOf(item.timestamp)}</time> {t('added', 'criada')}
              </li>
            )}
            {story.history.map((happening, index) => (
              <Happened key={index} {...happening} />
            ))}
          </ol>
          <a href={linkTo('now', 'publications', n)}>{t('how did it get here?', 'como chegou aqui?')}</a>
        </>
      )}
    </section>
  )
}

/** A job is a message of the queue's channel. One from `publish` may have a text in place of a payload. */
function Sent({ item }: { item: Item }) {
  return (
    <>
      {item.payload === undefined ? (
        <Text title={t('Message', 'Mensagem')} text={item.message} />
      ) : (
        <Text title="Payload" text={item.payload} />
      )}
      {(['id', 'key', 'dedupe'] as const).map(
        (field) =>
          item[field] !== undefined && (
            <p key={field} class="faint">
              {field} <code>{item[field]}</code>
            </p>
          ),
      )}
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

function Happened({ event, attempt, timestamp, worker, error }: JobEvent) {
  return (
    <li>
      {timestamp !== undefined && <time>{timeOf(timestamp)}</time>}{' '}
      {attempt !== undefined && `${t('attempt', 'tentativa')} ${number(attempt)}: `}
      <span class={toneOf(event)}>{stateNamed(event)}</span>
      {worker !== undefined && <span class="faint"> · {worker}</span>}
      {event === 'failed' && <pre>{error}</pre>}
    </li>
  )
}
