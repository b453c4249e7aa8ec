/** The depth and the rates of one queue, or of all together. */
import { Trend } from '../trend.tsx'
import { ageOf, number, t } from '../words.ts'
import type { Sample } from './samples.ts'

const WINDOW_MS = 6000
/** After a longer time without a reading, the graphs have a gap. */
const GAP_MS = 15_000

type Count = 'added' | 'done' | 'failed'

function rateOf(samples: Sample[], index: number, count: Count): number | null {
  const [sample, previous] = [samples[index]!, samples[index - 1]]
  if (previous === undefined || sample.at - previous.at > GAP_MS) return null
  const base = samples.slice(0, index).find(({ at }) => at > sample.at - WINDOW_MS) ?? previous
  // A count falls when its queue is deleted.
  return (Math.max(0, sample[count] - base[count]) * 1000) / (sample.at - base.at)
}

function courseOf(samples: Sample[]): string {
  const [first, last] = [samples[0]!, samples.at(-1)!]
  if (first === last) return ''
  const [change, time] = [number(Math.abs(last.open - first.open)), ageOf(last.at - first.at)]
  if (last.open === first.open) return t(`same as ${time} ago`, `igual a ${time} atrás`)
  return last.open > first.open
    ? t(`${change} more in ${time}`, `${change} a mais em ${time}`)
    : t(`${change} fewer in ${time}`, `${change} a menos em ${time}`)
}

export function Trends({ samples }: { samples: Sample[] }) {
  if (samples.length === 0) return null
  const depths = samples.flatMap(({ at, open }, index) => [
    ...(index > 0 && at - samples[index - 1]!.at > GAP_MS ? [{ at, value: null }] : []),
    { at, value: open },
  ])
  const rates: [Count, title: string, tone: string][] = [
    ['added', t('Added per second', 'Criadas por segundo'), 'ask'],
    ['done', t('Done per second', 'Concluídas por segundo'), 'ack'],
    ['failed', t('Failures per second', 'Falhas por segundo'), 'bad'],
  ]
  return (
    <div class="trends">
      <Trend title={t('Depth', 'Tamanho')} remark={courseOf(samples)} tone="copy" points={depths} show={number} />
      {rates.map(([count, title, tone]) => (
        <Trend
          key={count}
          title={title}
          remark={`${number(samples.at(-1)![count])} ${t('in all', 'no total')}`}
          tone={tone}
          points={samples.map(({ at }, index) => ({ at, value: rateOf(samples, index, count) }))}
          show={(rate) => number(rate, rate > 0 && rate < 10 ? 1 : 0)}
        />
      ))}
    </div>
  )
}
