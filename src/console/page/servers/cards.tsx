/** One card for each process: its state, its figures, and how full its buffers are. */

import type { ListenerSummary, ProcessSummary, Queue, ServerSummary } from '../../../protocol/console/summary.ts'
import { OF_PROCESSES } from '../../../protocol/display/troubles.ts'
import { Remedy } from '../diagnosis.tsx'
import { type Fact, Facts } from '../parts.tsx'
import { ageOf, processNamed, t } from '../words.ts'
import { bytes, figure, labelNamed, latencies, memory, percent, toneOf, troubleNamed, whole } from './words.ts'

/** A buffer that is this full is marked. */
const NEARLY_FULL = 0.8

export function ServerCard({ server, isCoordinator }: { server: ServerSummary; isCoordinator: boolean }) {
  const behind = server.behind ? ` (${whole(server.behind)} ${t('behind', 'atrás')})` : ''
  const facts: Fact[] = [
    [t('position', 'posição'), whole(server.position) + behind],
    [t('requests per second', 'pedidos por segundo'), figure(server.requests)],
    [t('answer, median · 99 %', 'resposta, mediana · 99 %'), latencies(server.latency)],
    [t('disk sync, median · 99 %', 'gravação, mediana · 99 %'), latencies(server.fsync)],
    [t('files · free disk', 'arquivos · disco livre'), `${bytes(server.filesBytes)} · ${bytes(server.diskFreeBytes)}`],
  ]
  return <ProcessCard process={server} facts={facts} remark={isCoordinator ? t('coordinator', 'coordenador') : ''} />
}

function factsOfListener(listener: ListenerSummary): Fact[] {
  const state = t('state', 'estado')
  if (listener.standing === 'standby') return [[state, t('stands by', 'de reserva')]]
  const { published, delivered, acked, consumers, replicatedQueues, memoryQueues, blocked } = listener
  return [
    [state, t('active', 'em serviço')],
    [t('published per second', 'publicadas por segundo'), figure(published)],
    [t('delivered · acked', 'entregues · confirmadas'), `${figure(delivered)} · ${figure(acked)}`],
    [t('replicated queues', 'filas replicadas'), whole(replicatedQueues)],
    [t('queues in memory', 'filas na memória'), whole(memoryQueues)],
    [t('consumers', 'consumidores'), whole(consumers)],
    [t('blocked publishers', 'publicadores bloqueados'), whole(blocked)],
  ]
}

type CardProps = { process: ProcessSummary; facts?: Fact[]; remark: string }

export function ProcessCard({ process, facts = [], remark }: CardProps) {
  const { name, trouble, uptimeSeconds, cpu, memoryBytes, connections, queues, listener } = process
  const all: Fact[] = [
    ...facts,
    ...(listener === undefined ? [] : factsOfListener(listener)),
    [t('CPU · memory', 'CPU · memória'), `${percent(cpu)} · ${memory(memoryBytes)}`],
    ...Object.entries(connections).map(([kind, count]): Fact => [labelNamed(kind), whole(count)]),
    ...queues.map((queue): Fact => [labelNamed(queue.name), <Fullness {...queue} />]),
  ]
  return (
    <article class="process-card card" data-tone={toneOf(trouble)}>
      <h3>
        {processNamed(name)} <small>{remark}</small>
      </h3>
      <p class={toneOf(trouble)}>
        <i class="dot" />{' '}
        {trouble === null
          ? `${t('running for', 'ativo há')} ${ageOf((uptimeSeconds ?? 0) * 1000)}`
          : troubleNamed(trouble)}
      </p>
      {trouble !== null && <Remedy of={{ row: OF_PROCESSES[trouble] }} />}
      {uptimeSeconds === null ? (
        <p class="tacet">{t('no figures until it answers', 'sem números até que responda')}</p>
      ) : (
        <Facts facts={all} />
      )}
    </article>
  )
}

function Fullness({ name, length, limit }: Queue) {
  const show = name.endsWith('_bytes') ? memory : whole
  return (
    <>
      {show(length)}{' '}
      <span class="faint">
        {t('of', 'de')} {show(limit)}
      </span>
      <i
        class={length >= limit * NEARLY_FULL ? 'bad' : 'ask'}
        style={{ width: `${Math.min(1, length / limit) * 100}%` }}
      />
    </>
  )
}
