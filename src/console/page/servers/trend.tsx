/** A figure, and how it has moved since the view was opened. */
import { t } from '../words.ts'
import { age } from './words.ts'

export const TREND_MS = 120_000
const LEAST_SPAN_MS = 10_000

type Props = {
  title: string
  remark: string
  /** The class that gives the colour. */
  tone: string
  /** At least one, oldest first. */
  points: { at: number; value: number | null }[]
  show(value: number): string
}

export function Trend({ title, remark, tone, points, show }: Props) {
  const last = points.at(-1)!
  const span = Math.max(LEAST_SPAN_MS, last.at - points[0]!.at)
  const peak = Math.max(...points.map(({ value }) => value ?? 0))
  const xOf = (at: number): number => 1 - (last.at - at) / span
  const line = points.map(({ at, value }) => `${xOf(at)},${1 - (value ?? 0) / (peak || 1)}`).join(' ')
  return (
    <figure class="trend">
      <figcaption>{title}</figcaption>
      <strong>{last.value === null ? '–' : show(last.value)}</strong>
      <p>{remark}</p>
      <svg class={tone} viewBox="0 0 1 1" preserveAspectRatio="none" aria-hidden="true">
        <polygon points={`${xOf(points[0]!.at)},1 ${line} 1,1`} />
        <polyline points={line} />
      </svg>
      <small>
        <span>{t(`last ${age(span / 1000)}`, `últimos ${age(span / 1000)}`)}</span>
        <span>
          {t('peak', 'pico')} {show(peak)}
        </span>
      </small>
    </figure>
  )
}
