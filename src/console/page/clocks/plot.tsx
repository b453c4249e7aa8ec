/** The corrected offset of each server's clock over the last minute, between the bounds of its error. */
import type { LiveStatus } from '../../../protocol/console/live.ts'
import { isAnswering, statuses } from '../live.ts'
import { useWidth } from '../width.ts'
import { duration, signedDuration, t } from '../words.ts'

const SPAN_MS = 60_000
const HEIGHT = 210
const LEFT = 78
const MIDDLE = 96
/** The distance from zero to the top of the scale, pixels. */
const REACH = 84
const COLOURS = ['ask', 'copy', 'ack', 'tell', 'warn']

export const colourOf = (rank: number): string => COLOURS[(rank - 1) % COLOURS.length]!

/** The next value of 1, 2, 5, 10, 20, … */
function roundUp(value: number): number {
  const power = 10 ** Math.floor(Math.log10(value))
  return power * ([1, 2, 5].find((factor) => factor * power >= value) ?? 10)
}

type Curve = { rank: number; readings: { at: number; offset: number; error: number }[] }

/** A server's curve ends where its offset is not known, and a new one begins afterwards. */
function curvesOf(history: readonly LiveStatus[]): Curve[] {
  const curves: Curve[] = []
  for (const [index, { at, servers }] of history.entries())
    for (const { rank, time } of servers.filter(isAnswering)) {
      if (time?.errorMs == null) continue
      const reading = { at, offset: time.offsetMs, error: time.errorMs }
      const open = curves.find((curve) => curve.rank === rank && curve.readings.at(-1)!.at === history[index - 1]?.at)
      if (open === undefined) curves.push({ rank, readings: [reading] })
      else open.readings.push(reading)
    }
  return curves
}

export function OffsetPlot() {
  const [box, width] = useWidth<HTMLElement>()
  const end = statuses.value.at(-1)?.at ?? 0
  const curves = curvesOf(statuses.value.filter(({ at }) => at >= end - SPAN_MS))
  const readings = curves.flatMap((curve) => curve.readings)
  const top = roundUp(Math.max(1, ...readings.map(({ offset, error }) => Math.abs(offset) + error)))
  const xOf = (at: number): number => width - 5 - ((end - at) / SPAN_MS) * (width - 5 - LEFT)
  const yOf = (offset: number): number => MIDDLE - (offset / top) * REACH
  return (
    <figure class="offset-plot" ref={box}>
      <figcaption>
        {t(
          'The corrected clocks. The dotted lines bound the error of the measurement.',
          'Os relógios corrigidos. As linhas pontilhadas limitam o erro da medição.',
        )}
      </figcaption>
      <svg width={width} height={HEIGHT} aria-hidden="true">
        {[top, 0, -top].map((offset) => (
          <g key={offset}>
            <path class={`staff ${offset === 0 ? 'strong' : ''}`} d={`M${LEFT} ${yOf(offset)}H${width}`} />
            <text x={LEFT - 8} y={yOf(offset) + 4} text-anchor="end">
              {offset === 0 ? duration(0) : signedDuration(offset)}
            </text>
          </g>
        ))}
        <text x={LEFT} y={HEIGHT - 8}>
          {t('a minute ago', 'há um minuto')}
        </text>
        <text x={width} y={HEIGHT - 8} text-anchor="end">
          {t('now', 'agora')}
        </text>
        {curves.map(({ rank, readings: own }, index) => {
          const edge = (side: number) => own.map(({ at, offset, error }) => `${xOf(at)},${yOf(offset + side * error)}`)
          return (
            <g key={index} class={colourOf(rank)}>
              <polyline class="bound" points={edge(1).join(' ')} />
              <polyline class="bound" points={edge(-1).join(' ')} />
              <polyline points={edge(0).join(' ')} />
              <circle cx={xOf(own.at(-1)!.at)} cy={yOf(own.at(-1)!.offset)} r="3.5" />
            </g>
          )
        })}
      </svg>
    </figure>
  )
}
