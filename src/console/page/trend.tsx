/** A figure, and how it has moved. The graph fills its span, by default two minutes, from the right. */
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
  spanMs?: number
  /** The times that get a vertical line. */
  marks?: number[]
  /** The time under the pointer, whose value replaces the newest. */
  pointed?: number | null
  onPoint?(at: number | null): void
}

export function Trend({ title, remark, tone, points, show, spanMs = TREND_MS, marks = [], pointed, onPoint }: Props) {
  const last = points.at(-1)!
  const peak = Math.max(...points.map(({ value }) => value ?? 0))
  const xOf = (at: number): number => Math.max(0, 1 - (last.at - at) / spanMs)
  const shown = points.find(({ at }) => pointed != null && at >= pointed) ?? last
  const point = ({ clientX, currentTarget }: PointerEvent): void => {
    const { right, width } = (currentTarget as Element).getBoundingClientRect()
    onPoint?.(last.at - (spanMs * (right - clientX)) / width)
  }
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
      <strong>{shown.value === null ? '–' : show(shown.value)}</strong>
      <p>{remark}</p>
      <svg
        class={tone}
        viewBox="0 0 1 1"
        preserveAspectRatio="none"
        aria-hidden="true"
        onPointerDown={point}
        onPointerMove={point}
        onPointerLeave={() => onPoint?.(null)}
      >
        {marks.map(xOf).map((x, index) => x > 0 && <line key={`mark${index}`} x1={x} x2={x} y1={0} y2={1} />)}
        {pieces.map((piece, index) => (
          <polyline key={index} points={piece.join(' ')} />
        ))}
      </svg>
      <small>
        <span>{t(`${ageOf(spanMs)} ago`, `há ${ageOf(spanMs)}`)}</span>
        <span>
          {t('peak', 'pico')} {pieces.length === 0 ? '–' : show(peak)}
        </span>
      </small>
    </figure>
  )
}
