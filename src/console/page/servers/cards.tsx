/** One card for each process: its state, its figures, and how full its queues are. */
import type { ProcessSummary, Queue, ServerSummary } from '../../../protocol/console/summary.ts'
import { processNamed, t } from '../words.ts'
import { age, bytes, figure, labelNamed, latencies, percent, toneOf, troubleNamed, whole } from './words.ts'

/** A queue that is this full is marked. */
const NEARLY_FULL = 0.8

type Fact = [label: string, value: string]

export function ServerCard({ server, isCoordinator }: { server: ServerSummary; isCoordinator: boolean }) {
  const behind = server.behind ? ` (${whole(server.behind)} ${t('behind', 'atrás')})` : ''
  const facts: Fact[] = [
    [t('position', 'posição'), whole(server.position) + behind],
    [t('requests per second', 'pedidos por segundo'), figure(server.requests)],
    [t('answer, p50 · p99', 'resposta, p50 · p99'), latencies(server.latency)],
    ['fsync, p50 · p99', latencies(server.fsync)],
    [t('files · free disk', 'arquivos · disco livre'), `${bytes(server.filesBytes)} · ${bytes(server.diskFreeBytes)}`],
  ]
  return <ProcessCard process={server} facts={facts} remark={isCoordinator ? t('coordinator', 'coordenador') : ''} />
}

export function ProcessCard({
  process,
  facts = [],
  remark,
}: {
  process: ProcessSummary
  facts?: Fact[]
  remark?: string
}) {
  const { name, trouble, uptimeSeconds, cpu, memoryBytes, connections, queues } = process
  const all: Fact[] = [
    ...facts,
    [t('CPU · memory', 'CPU · memória'), `${percent(cpu)} · ${bytes(memoryBytes)}`],
    ...Object.entries(connections).map(([kind, count]): Fact => [labelNamed(kind), whole(count)]),
  ]
  return (
    <article class="process-card" data-tone={toneOf(trouble)}>
      <h3>
        {processNamed(name)} <small>{remark}</small>
      </h3>
      <p class={toneOf(trouble)}>
        <i class="dot" />{' '}
        {trouble === null ? `${t('running for', 'ativo há')} ${age(uptimeSeconds)}` : troubleNamed(trouble)}
      </p>
      {uptimeSeconds === null ? (
        <p class="tacet">{t('no figures until it answers', 'sem números até que responda')}</p>
      ) : (
        <dl>
          {all.map(([label, value]) => (
            <div key={label}>
              <dt>{label}</dt>
              <dd class="number">{value}</dd>
            </div>
          ))}
          {queues.map((queue) => (
            <QueueRow key={queue.name} {...queue} />
          ))}
        </dl>
      )}
    </article>
  )
}

function QueueRow({ name, length, limit }: Queue) {
  const show = name.endsWith('_bytes') ? bytes : whole
  return (
    <div class="queue">
      <dt>{labelNamed(name)}</dt>
      <dd class="number">
        {show(length)}{' '}
        <span class="faint">
          {t('of', 'de')} {show(limit)}
        </span>
        <i
          class={length >= limit * NEARLY_FULL ? 'bad' : 'ask'}
          style={{ width: `${Math.min(1, length / limit) * 100}%` }}
        />
      </dd>
    </div>
  )
}
