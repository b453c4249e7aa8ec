/** A figure, and how it has moved since the page was opened. The graph fills its two minutes from the right. */
import { ageOf, t } from './words.ts'

export const TREND_MS = 120_000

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
  const peak = Math.max(...points.map(({ value }) => value ?? 0))
  const xOf = (at: number): number => 1 - (last.at - at) / TREND_MS
  // An unknown value is a gap in the line. Drawn as zero, an outage would look like the best latency.
  const pieces: [x: number, y: number][][] = []
  for (const [index, { at, value }] of points.entries()) {
    if (value === null) continue
    if (index === 0 || points[index - 1]!.value === null) pieces.push([])
    pieces.at(-1)!.push([xOf(at), 1 - value / (peak || 1)])
  }
  return (
    <figure class="trend">
      <figcaption>{title}</figcaption>
      <strong>{last.value === null ? '–' : show(last.value)}</strong>
      <p>{remark}</p>
      <svg class={tone} viewBox="0 0 1 1" preserveAspectRatio="none" aria-hidden="true">
        {pieces.map((piece, index) => (
          <polyline key={index} points={piece.join(' ')} />
        ))}
      </svg>
      <small>
        <span>{t(`${ageOf(TREND_MS)} ago`, `há ${ageOf(TREND_MS)}`)}</span>
        <span>
          {t('peak', 'pico')} {pieces.length === 0 ? '–' : show(peak)}
        </span>
      </small>
    </figure>
  )
}
