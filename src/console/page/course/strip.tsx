/** The last half minute in real time: when each server was there, and a bar for each position that it wrote. */
import type { LiveServer, LiveState, LiveStatus } from '../../../protocol/console/live.ts'
import { bars, isAnswering, isServing, isSurvivor, now, STRIP_MS, status, statuses } from '../live.ts'
import type { Choice } from '../score/story.tsx'
import { prefersStillness } from '../settings.ts'
import { useWidth } from '../width.ts'
import { number, serversNamed, stateNamed, t } from '../words.ts'
import { BreakButton } from './faults.tsx'

const HEIGHT = 32
const MIDDLE = HEIGHT / 2
const DIGEST_LENGTH = 8

type StripProps = { shown: Choice | null; onChoose(choice: Choice): void }

export function Strip(props: StripProps) {
  const { servers = [], comparison } = status.value ?? {}
  const isSame = (rank: number) => comparison?.ranks.includes(rank) && comparison.differences.length === 0
  return (
    <section class="strip" aria-label={t('The last half minute', 'O último meio minuto')}>
      {servers.map((server) => (
        <div key={server.rank} class="strip-row" data-rank={server.rank}>
          <span class="strip-name">{serversNamed(server.rank)}</span>
          <Bars {...props} server={server} />
          <span class="strip-position number">
            <b>{server.position === null ? '–' : number(server.position)}</b>{' '}
            <span class="faint">{t('events', 'eventos')}</span>
          </span>
          {isServing(server) ? (
            <code
              class="strip-state good"
              title={t('A digest of the order of these events', 'Um resumo da ordem desses eventos')}
            >
              <span>{server.digest?.slice(0, DIGEST_LENGTH)}</span> {isSame(server.rank) && '✓'}
            </code>
          ) : (
            <span class={`strip-state ${isAnswering(server) ? 'warn' : 'bad'}`}>{stateNamed(server.state)}</span>
          )}
          <div class="strip-action">
            <BreakButton server={server.rank} />
          </div>
        </div>
      ))}
      <p class="strip-axis">
        <span>{t('30 s ago', 'há 30 s')}</span>
        <span>
          {t('The bars are events. Click one to see its story.', 'As barras são eventos. Clique para ver a história.')}
        </span>
        <span>{t('now', 'agora')}</span>
      </p>
    </section>
  )
}

type Absence = { from: number; to: number | null; state: LiveState }

/** The times from when a server stopped answering or was cut off until it served again. */
function absencesOf(history: readonly LiveStatus[], rank: number): Absence[] {
  const absences: Absence[] = []
  for (const { at, servers } of history) {
    const server = servers.find((one) => one.rank === rank)
    if (server === undefined) continue
    const last = absences.at(-1)
    // A survivor may notice the loss of the others a moment before they do.
    if (last?.to === null && last.state === 'cut-off' && isSurvivor(server)) absences.pop()
    else if (last?.to === null) last.to = isServing(server) ? at : null
    else if (!isAnswering(server) || server.state === 'cut-off')
      absences.push({ from: at, to: null, state: server.state })
  }
  return absences
}

/** A slider: the arrow keys go from bar to bar. */
function Bars({ server, shown, onChoose }: StripProps & { server: LiveServer }) {
  const [box, width] = useWidth()
  // With reduced motion, the strip moves only every five seconds.
  const right = prefersStillness() ? Math.ceil(now.value / 5000) * 5000 : now.value
  const xOf = (at: number): number => Math.round((1 - (right - at) / STRIP_MS) * (width - 6)) + 0.5
  const row = (bars.get(`server-${server.rank}`) ?? []).filter(({ at }) => at > right - STRIP_MS)
  const events = row.filter((bar) => 'n' in bar)
  const busy = row.filter((bar) => 'until' in bar)
  const position = shown?.position ?? 0
  const current = position >= (events[0]?.n ?? 0) && events.find(({ last }) => last >= position)
  const choose = (bar: (typeof events)[number] | undefined): void => bar && onChoose({ log: bar.log, position: bar.n })

  const onClick = ({ clientX }: MouseEvent): void => {
    const x = clientX - box.current!.getBoundingClientRect().left
    choose(events.toSorted((a, b) => Math.abs(xOf(a.at) - x) - Math.abs(xOf(b.at) - x))[0])
  }
  const onKeyDown = ({ key }: KeyboardEvent): void => {
    if (key === 'ArrowLeft') choose(events.findLast(({ n }) => n < position))
    if (key === 'ArrowRight') choose(events.find(({ n }) => n > position))
  }
  return (
    <div
      ref={box}
      class="strip-bars"
      role="slider"
      tabIndex={0}
      aria-label={`${serversNamed(server.rank)}: ${t('position to show', 'posição a mostrar')}`}
      aria-valuemin={0}
      aria-valuemax={Math.max(position, server.position ?? 0)}
      aria-valuenow={position}
      onClick={onClick}
      onKeyDown={onKeyDown}
    >
      <svg width={width} height={HEIGHT} aria-hidden="true">
        <path class="staff strong" d={`M0 ${MIDDLE}H${width}`} />
        {absencesOf(statuses.value, server.rank).map(({ from, to, state }) => {
          const [start, end] = [xOf(from), to === null ? width : xOf(to)]
          return (
            <g key={from} class="absence">
              <rect x={start} y={MIDDLE - 9} width={Math.max(0, end - start)} height="18" />
              <path d={`M${start - 5} ${MIDDLE - 5}l10 10m0 -10l-10 10`} />
              {end - start > 70 && (
                <text x={start + 12} y={MIDDLE + 4}>
                  {stateNamed(state)}
                </text>
              )}
              {to !== null && <circle cx={end} cy={MIDDLE} r="4.5" />}
            </g>
          )
        })}
        <path class="busy" d={busy.map(({ at, until }) => `M${xOf(at)} ${MIDDLE}H${xOf(until)}`).join('')} />
        <path class="events" d={events.map(({ at }) => `M${xOf(at)} ${MIDDLE - 7}v14`).join('')} />
        {current && <path class="current" d={`M${xOf(current.at)} ${MIDDLE - 12}v24`} />}
      </svg>
    </div>
  )
}
