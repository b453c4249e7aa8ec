/** The corrected offset of each server's clock over the last minute, with its error bound as a band. */
import { isAnswering, statuses } from '../live.ts'
import { useWidth } from '../width.ts'
import { duration, t } from '../words.ts'

const SPAN_MS = 60_000
const HEIGHT = 210
const LEFT = 68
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

export function OffsetPlot() {
  const [box, width] = useWidth<HTMLElement>()
  const end = statuses.value.at(-1)?.at ?? 0
  const readings = statuses.value
    .filter(({ at }) => at >= end - SPAN_MS)
    .flatMap(({ at, servers }) =>
      servers
        .filter(isAnswering)
        .flatMap(({ rank, time }) =>
          time?.errorMs == null ? [] : { at, rank, offset: time.offsetMs, error: time.errorMs },
        ),
    )
  const top = roundUp(Math.max(1, ...readings.map(({ offset, error }) => Math.abs(offset) + error)))
  const xOf = (at: number): number => width - 5 - ((end - at) / SPAN_MS) * (width - 5 - LEFT)
  const yOf = (offset: number): number => MIDDLE - (offset / top) * REACH
  return (
    <figure class="offset-plot" ref={box}>
      <figcaption>
        {t(
          'The corrected clocks. Each band is the error of the measurement.',
          'Os relógios corrigidos. Cada faixa é o erro da medição.',
        )}
      </figcaption>
      <svg width={width} height={HEIGHT} aria-hidden="true">
        {[top, 0, -top].map((offset) => (
          <g key={offset}>
            <path class={`staff ${offset === 0 ? 'strong' : ''}`} d={`M${LEFT} ${yOf(offset)}H${width}`} />
            <text x={LEFT - 8} y={yOf(offset) + 4} text-anchor="end">
              {offset > 0 && '+'}
              {duration(offset)}
            </text>
          </g>
        ))}
        <text x={LEFT} y={HEIGHT - 8}>
          {t('a minute ago', 'há um minuto')}
        </text>
        <text x={width} y={HEIGHT - 8} text-anchor="end">
          {t('now', 'agora')}
        </text>
        {[...new Set(readings.map(({ rank }) => rank))].map((rank) => {
          const own = readings.filter((reading) => reading.rank === rank)
          const edge = (side: number) => own.map(({ at, offset, error }) => `${xOf(at)},${yOf(offset + side * error)}`)
          return (
            <g key={rank} class={colourOf(rank)}>
              <polygon points={[...edge(1), ...edge(-1).reverse()].join(' ')} />
              <polyline points={edge(0).join(' ')} />
              <circle cx={xOf(own.at(-1)!.at)} cy={yOf(own.at(-1)!.offset)} r="3.5" />
            </g>
          )
        })}
      </svg>
    </figure>
  )
}
