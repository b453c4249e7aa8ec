/** The depth, the waiting time and the rates of one queue, or of all together. */
import { useState } from 'preact/hooks'
import { param, setParams } from '../route.ts'
import { TREND_MS, Trend } from '../trend.tsx'
import { ageOf, number, t, timeOf } from '../words.ts'
import type { QueueOverview } from './list.ts'
import { OPEN_STATES } from './words.ts'

const RANGES = new Map(Object.entries({ '15min': 900_000, '1h': 3_600_000, '6h': 21_600_000, '24h': 86_400_000 }))

export const rangeMs = (): number => RANGES.get(param('range')) ?? RANGES.get('1h')!

function courseOf({ points }: QueueOverview): string {
  if (points.length < 2) return ''
  const [first, last] = [points[0]!, points.at(-1)!]
  const growth = last.figures[0] - first.figures[0]
  const [change, time] = [number(Math.abs(growth)), ageOf(last.to - first.to)]
  if (growth === 0) return t(`same as ${time} ago`, `igual a ${time} atrás`)
  return growth > 0
    ? t(`${change} more in ${time}`, `${change} a mais em ${time}`)
    : t(`${change} fewer in ${time}`, `${change} a menos em ${time}`)
}

const showRate = (rate: number): string => number(rate, rate > 0 && rate < 10 ? (rate < 0.1 ? 2 : 1) : 0)

/** @param marks the times at which troubles began */
export function Trends({ overview, marks = [] }: { overview: QueueOverview; marks?: number[] }) {
  const { at, points, totals } = overview
  const [pointed, setPointed] = useState<number | null>(null)
  const spanMs = Math.min(rangeMs(), Math.max(TREND_MS, at - (points[0]?.from ?? at)))
  const lineOf = (column: number) => [
    ...points.flatMap(({ from, to, figures: { [column]: value = 0 } }, index) => [
      ...(points[index - 1]?.to === from
        ? []
        : [
            { at: from, value: null },
            { at: from, value },
          ]),
      { at: to, value },
    ]),
    ...((points.at(-1)?.to ?? 0) < at ? [{ at, value: null }] : []),
  ]
  const inAll = (count: number): string => `${number(count)} ${t('in all', 'no total')}`
  const added = OPEN_STATES.reduce((sum, state) => sum + totals[state], totals.done + totals.dropped)
  const graphs: [title: string, remark: string, tone: string, show: (value: number) => string][] = [
    [t('Depth', 'Tamanho'), courseOf(overview), 'copy', number],
    [t('Longest wait', 'Maior espera'), '', 'warn', ageOf],
    [t('Added per second', 'Criadas por segundo'), inAll(added), 'ask', showRate],
    [t('Done per second', 'Concluídas por segundo'), inAll(totals.done), 'ack', showRate],
    [t('Failures per second', 'Falhas por segundo'), inAll(totals.failed), 'bad', showRate],
  ]
  return (
    <div class="trends queue-trends">
      {graphs.map(([title, remark, tone, show], column) => (
        <Trend
          key={tone}
          title={title}
          remark={pointed === null ? remark : timeOf(pointed)}
          tone={tone}
          points={lineOf(column)}
          show={show}
          spanMs={spanMs}
          marks={pointed === null ? marks : [pointed]}
          pointed={pointed}
          onPoint={setPointed}
        />
      ))}
      <fieldset class="row">
        <legend class="unseen">{t('Period of the graphs', 'Período dos gráficos')}</legend>
        {[...RANGES].map(([range, ms]) => (
          <button key={range} type="button" aria-pressed={ms === rangeMs()} onClick={() => setParams({ range })}>
            {range.replace(/\d+/, '$& ')}
          </button>
        ))}
      </fieldset>
    </div>
  )
}
