/** A figure, and how it has moved since the view was opened. */
import { ageOf, t } from '../words.ts'

export const TREND_MS = 120_000

type Props = {
  title: string
  remark: string
  /** The class that gives the colour. */
  tone: string
  /** At least one, oldest first. Each value is that of the `seconds` before `at`. */
  points: { at: number; seconds: number; value: number | null }[]
  show(value: number): string
}

export function Trend({ title, remark, tone, points: measured, show }: Props) {
  const first = measured[0]!
  const points = [{ ...first, at: first.at - first.seconds * 1000 }, ...measured]
  const last = points.at(-1)!
  const span = last.at - points[0]!.at
  const peak = Math.max(...points.map(({ value }) => value ?? 0))
  const xOf = (at: number): number => 1 - (last.at - at) / span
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
          <g key={index}>
            <polygon points={`${piece[0]![0]},1 ${piece.join(' ')} ${piece.at(-1)![0]},1`} />
            <polyline points={piece.join(' ')} />
          </g>
        ))}
      </svg>
      <small>
        <span>{t(`last ${ageOf(span)}`, `últimos ${ageOf(span)}`)}</span>
        <span>
          {t('peak', 'pico')} {pieces.length === 0 ? '–' : show(peak)}
        </span>
      </small>
    </figure>
  )
}
