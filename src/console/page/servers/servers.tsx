/** The page Servers: how much the cluster does, how fast, and who is behind and why. */

import { useState } from 'preact/hooks'
import type { Summary } from '../../../protocol/console/summary.ts'
import { OF_CLUSTER } from '../../../protocol/display/troubles.ts'
import { request } from '../api.ts'
import { nameOf } from '../diagnosis.tsx'
import { connection } from '../live.ts'
import { usePoll } from '../poll.ts'
import { TREND_MS, Trend } from '../trend.tsx'
import { capitalised, duration, list, processNamed, t } from '../words.ts'
import { ProcessCard, ServerCard } from './cards.tsx'
import { Log } from './log.tsx'
import { figure, taskOf, toneOf, troubleNamed } from './words.ts'

const POLL_MS = 1000
const MAX_SERVICES = 3
/** The first summaries cover too short a time to show a rate: a quiet half second would be drawn as a zero. */
const LEAST_SECONDS = 3

export function Servers() {
  const [summaries, setSummaries] = useState<Summary[]>([])
  const [failure, setFailure] = useState<string | null>(null)
  usePoll(POLL_MS, async () => {
    try {
      const next = await request<Summary>('/summary')
      setSummaries((all) => [...all.filter(({ at }) => at > next.at - TREND_MS && at < next.at), next])
      setFailure(null)
    } catch (error) {
      setFailure((error as Error).message)
    }
  }, [])
  const summary = summaries.at(-1)
  if (summary === undefined) return <h1>{capitalised(failure ?? t('measuring…', 'medindo…'))}</h1>
  const { servers, others, coordinator } = summary
  const isOutOfDate = failure !== null || connection.value === 'lost'
  return (
    <div class="servers">
      <h1 aria-live="polite">
        {isOutOfDate ? t('These figures are out of date', 'Estes números estão desatualizados') : headlineOf(summary)}
      </h1>
      {failure !== null && <p class="notice warn">{capitalised(failure)}</p>}
      <p class="lead">
        {viewOf(summary)}
        {t(
          'Rates and times cover the last few seconds. The graphs begin when you open this page.',
          'Taxas e tempos cobrem os últimos segundos. Os gráficos começam quando você abre esta página.',
        )}
      </p>
      <Trends summaries={summaries} />
      <h2 class="unseen">{t('Servers', 'Servidores')}</h2>
      <div class="process-cards">
        {servers.map((server) => (
          <ServerCard key={server.name} server={server} isCoordinator={server.name === coordinator} />
        ))}
      </div>
      <h2>{t('Around the servers', 'Ao redor dos servidores')}</h2>
      <div class="process-cards around">
        {others
          .filter(({ role }) => role !== 'client')
          .map((process) => (
            <ProcessCard key={process.name} process={process} remark={taskOf(process.role)} />
          ))}
      </div>
      <Log processes={[...servers, ...others].map(({ name }) => name)} />
    </div>
  )
}

function headlineOf({ servers, others }: Summary): string {
  const troubled = [...servers, ...others].filter(({ role, trouble }) => role !== 'client' && trouble !== null)
  if (servers.length === 0) return t('No server was found', 'Nenhum servidor foi encontrado')
  if (troubled.length === 0) return t('All servers are keeping up', 'Todos os servidores estão em dia')
  const isStalled = servers.every(({ trouble }) => trouble !== null)
  if (isStalled && servers.some(({ trouble }) => trouble === 'no_majority'))
    return capitalised(nameOf({ row: OF_CLUSTER.no_majority }))
  if (isStalled && servers.some(({ trouble }) => trouble === 'stalled'))
    return capitalised(nameOf({ row: OF_CLUSTER.standstill }))
  // The lesser troubles usually follow from the grave ones.
  const grave = troubled.filter(({ trouble }) => toneOf(trouble) === 'bad')
  const named = grave.length > 0 ? grave : troubled
  const who = capitalised(list(named.map(({ name }) => processNamed(name))))
  return `${who} ${named.length === 1 ? troubleNamed(named[0]!.trouble!) : t('need attention', 'precisam de atenção')}`
}

function viewOf({ view, servers }: Summary): string {
  if (view === null) return ''
  return t(
    `View ${view.number} has ${view.members} of ${servers.length} servers, and a write needs ${view.quorum}. `,
    `A visão ${view.number} tem ${view.members} de ${servers.length} servidores, e uma escrita precisa de ${view.quorum}. `,
  )
}

function Trends({ summaries }: { summaries: Summary[] }) {
  const { services, latency } = summaries.at(-1)!
  const shown = summaries.filter((summary) => summary.seconds >= LEAST_SECONDS || summary === summaries.at(-1))
  const pointsOf = (read: (summary: Summary) => number | null) =>
    shown.map((summary) => ({ at: summary.at, value: read(summary) }))
  const busiest = services.slice(0, MAX_SERVICES).map(({ name, requests }) => `${name} ${figure(requests)}`)
  return (
    <div class="trends">
      <Trend
        tone="ask"
        title={t('requests per second', 'pedidos por segundo')}
        points={pointsOf(({ requests }) => requests)}
        show={figure}
        remark={busiest.join(' · ')}
      />
      <Trend
        tone="tell"
        title={t('99 % answered within', '99 % respondidos em')}
        points={pointsOf((summary) => summary.latency?.p99 ?? null)}
        show={duration}
        remark={latency === null ? '' : `${t('half within', 'metade em')} ${duration(latency.p50)}`}
      />
      <Trend
        tone="ack"
        title={t('events per second', 'eventos por segundo')}
        points={pointsOf(({ events }) => events)}
        show={figure}
        remark={t('written to the files', 'gravados nos arquivos')}
      />
      <Trend
        tone="copy"
        title={t('failures per second', 'falhas por segundo')}
        points={pointsOf(({ failures }) => failures)}
        show={figure}
        remark={t('could not be served', 'pedidos não atendidos')}
      />
    </div>
  )
}
