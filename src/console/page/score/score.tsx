/** Draws a score: a line for each process, a note for each thing it does, and a bar line for each position in the order. */
import type { ReadonlySignal } from '@preact/signals'
import type { ComponentChildren } from 'preact'
import { useEffect, useId, useMemo } from 'preact/hooks'
import { useWidth } from '../width.ts'
import { number, processNamed, t } from '../words.ts'
import { describeArrow, describeNote, voiceOf } from './describe.ts'
import { type Arrow, arrowsOf, isServer, layOut, type Note } from './notes.ts'

export type ScoreProps = {
  /** Each process's notes must be in the order in which they happened. Keep the array the same between renders. */
  notes: readonly Note[]
  /** The notes to draw in full colour; by default all. */
  focus?: ReadonlySet<Note> | undefined
  labels?: ReadonlyMap<Note, string | undefined> | undefined
  /** Processes that get a line even if they have no notes. */
  processes?: readonly string[] | undefined
  /** A moment to point out, with a text after it. With `before`, the time up to it is shaded. */
  mark?: { note: Note; text: string; before?: string } | undefined
  /** The number on the bar line, in the score of a single event. */
  position?: number | undefined
  /** Places the notes by their machines' own clocks, and shows their Lamport times. */
  byClocks?: boolean | undefined
  /** How much has been played, as a place of `layOut`. Infinity shows everything. */
  played?: ReadonlySignal<number> | undefined
  /** Makes the arrows buttons. */
  onPick?: ((arrow: Arrow) => void) | undefined
  picked?: Arrow | null | undefined
}

type Point = { x: number; y: number }

const TOP = 50
const LINE_GAP = 38
const SERVER_GAP = 52
const BOTTOM = 34
const MARGIN = 48
const MOST_STRETCH = 3

export function Score(props: ScoreProps) {
  const { notes, focus, labels, mark, byClocks = false, played, onPick, picked } = props
  const [sheet, room] = useWidth<HTMLElement>()
  const places = useMemo(() => layOut(notes, byClocks), [notes, byClocks])
  const arrows = useMemo(() => arrowsOf(notes), [notes])
  const lines = linesOf([...notes.map(({ process }) => process), ...(props.processes ?? [])])
  const height = Math.max(TOP, ...lines.values()) + BOTTOM
  // A short story is stretched to fill the room. A long one is never shrunk: it scrolls.
  const length = [...places.values()].at(-1) || 1
  const stretch = Math.min(MOST_STRETCH, Math.max(1, (room - 2 * MARGIN) / length))
  const width = Math.max(room, Math.floor(length * stretch + 2 * MARGIN))
  const xOf = (place: number): number => MARGIN + place * stretch
  const pointOf = (note: Note): Point => ({ x: xOf(places.get(note) ?? 0), y: lines.get(note.process) ?? 0 })
  const isBright = (note: Note): boolean => focus?.has(note) ?? true
  const active = new Set(notes.map(({ process }) => process))

  useEffect(
    () =>
      played?.subscribe((place) => {
        if (Number.isFinite(place)) sheet.current?.scrollTo(xOf(place) - room * 0.7, 0)
        // The story of one event is read from its beginning.
        else if (props.position !== undefined) sheet.current?.scrollTo(0, 0)
      }),
    [played, stretch, room],
  )

  return (
    <div class="score">
      <Names lines={lines} height={height} />
      <section class="sheet" ref={sheet} tabIndex={0} aria-label={t('Score', 'Partitura')}>
        <svg
          width={width}
          height={height}
          role={onPick ? 'group' : 'img'}
          aria-label={t('The messages between the processes', 'As mensagens entre os processos')}
        >
          {[...lines].map(([name, y]) => (
            <path
              key={name}
              d={`M0 ${y}H${width}`}
              class={`staff ${isServer(name) ? 'strong' : ''} ${active.has(name) ? '' : 'absent'}`}
            />
          ))}
          <Curtain played={played} xOf={xOf} height={height}>
            {mark && <Mark mark={mark} x={pointOf(mark.note).x} width={width} height={height} />}
            <BarLines notes={notes} pointOf={pointOf} position={props.position} />
            {arrows.map((arrow, index) => (
              <Flight
                key={index}
                arrow={arrow}
                pointOf={pointOf}
                text={describeArrow(arrow, byClocks)}
                look={arrow.to === picked?.to ? 'picked' : isBright(arrow.to) ? '' : 'dim'}
                onPick={isBright(arrow.to) ? onPick : undefined}
              />
            ))}
            {notes.map((note, index) => {
              if (note.kind === 'ordered' || note.kind === 'counted') return null
              const { x, y } = pointOf(note)
              return (
                <g
                  key={index}
                  transform={`translate(${x} ${y})`}
                  class={`${'link' in note ? voiceOf(note.link) : ''} ${isBright(note) ? '' : 'dim'}`}
                >
                  <title>{describeNote(note)}</title>
                  <NoteHead kind={note.kind} />
                </g>
              )
            })}
            <Labels
              notes={[...places.keys()].filter(isBright)}
              pointOf={pointOf}
              textOf={(note) => (byClocks ? ('link' in note ? String(note.clock) : undefined) : labels?.get(note))}
            />
          </Curtain>
        </svg>
      </section>
      {width > room && <p class="more">{t('The score scrolls sideways →', 'A partitura rola para o lado →')}</p>}
    </div>
  )
}

/** The height of each process's line: clients at the top, servers at the bottom, and the others between them. */
function linesOf(processes: readonly string[]): Map<string, number> {
  const section = (name: string): number => (isServer(name) ? 2 : /^(broker|proxy|ref)\b/.test(name) ? 1 : 0)
  const sorted = [...new Set(processes)].sort(
    (a, b) => section(a) - section(b) || a.localeCompare(b, 'en', { numeric: true }),
  )
  let y = TOP - LINE_GAP
  return new Map(
    sorted.map((name) => {
      y += isServer(name) ? SERVER_GAP : LINE_GAP
      return [name, y]
    }),
  )
}

/** The names stay in view while the score scrolls. A brace joins the servers, like the staves of one instrument. */
function Names({ lines, height }: { lines: ReadonlyMap<string, number>; height: number }) {
  const servers = [...lines].filter(([name]) => isServer(name)).map(([, y]) => y)
  const span = servers.at(-1)! - servers[0]!
  return (
    <div class="names" style={{ height: `${height}px` }} aria-hidden="true">
      {[...lines].map(([name, y]) => (
        <span key={name} class={isServer(name) ? 'strong' : ''} style={{ top: `${y}px` }}>
          {processNamed(name)}
        </span>
      ))}
      {span > 0 && (
        <svg
          viewBox="0 -50 12 100"
          preserveAspectRatio="none"
          width="11"
          height={span + 12}
          style={{ top: `${servers[0]! - 6}px` }}
          aria-hidden="true"
        >
          <path d="M0 0C12 -11 -1 -38 11 -50C5 -36 15 -12 0 0C12 11 -1 38 11 50C5 36 15 12 0 0" />
        </svg>
      )}
    </div>
  )
}

type CurtainProps = Pick<ScoreProps, 'played'> & {
  xOf(place: number): number
  height: number
  children: ComponentChildren
}

/** Hides what has not been played yet. Only this component is rendered again for each frame. */
function Curtain({ played, xOf, height, children }: CurtainProps) {
  const id = useId()
  const edge = xOf(played?.value ?? Number.POSITIVE_INFINITY) + 9
  const isPlaying = Number.isFinite(edge)
  return (
    <>
      <clipPath id={id}>{isPlaying && <rect width={edge} height={height} />}</clipPath>
      <g clip-path={isPlaying ? `url(#${id})` : undefined}>{children}</g>
      {isPlaying && <path class="playhead" d={`M${edge} 22V${height}`} />}
    </>
  )
}

/** The approximate width of a letter in a label, pixels. */
const LETTER = 6.6
const LABEL_DROP = 23

function Mark({
  mark,
  x,
  width,
  height,
}: {
  mark: NonNullable<ScoreProps['mark']>
  x: number
  width: number
  height: number
}) {
  const id = useId()
  const fitsRight = mark.before !== undefined || x + mark.text.length * LETTER < width
  return (
    <g class="mark">
      {mark.before !== undefined && (
        <>
          <linearGradient id={id}>
            <stop offset="0" stop-opacity="0" />
            <stop offset="1" stop-opacity="0.16" />
          </linearGradient>
          <rect width={x} height={height} fill={`url(#${id})`} />
          <text x={x - 10} y="16" text-anchor="end">
            {mark.before}
          </text>
        </>
      )}
      <path d={`M${x} 0V${height}`} />
      <text x={fitsRight ? x + 10 : x - 10} y="16" text-anchor={fitsRight ? 'start' : 'end'}>
        {mark.text}
      </text>
    </g>
  )
}

type Placed = { notes: readonly Note[]; pointOf(note: Note): Point }

/** A bar line crosses each server's line where that server wrote the position. So it bends where a server lags. */
function BarLines({ notes, pointOf, position }: Placed & Pick<ScoreProps, 'position'>) {
  const bars = new Map<number, Point[]>()
  for (const note of notes) {
    if (note.kind !== 'ordered') continue
    const n = position ?? note.last
    bars.set(n, [...(bars.get(n) ?? []), pointOf(note)])
  }
  return [...bars].map(([n, points]) => {
    const [first, ...rest] = points.sort((a, b) => a.y - b.y) as [Point, ...Point[]]
    const bends = rest.map(
      ({ x, y }, index) => `C${points[index]!.x} ${y - 18} ${x} ${y - 34} ${x} ${y - 12}V${y + 12}`,
    )
    return (
      <g key={n} class="bar-line">
        <path d={`M${first.x} ${first.y - 16}V${first.y + 12}${bends.join('')}v4`} />
        <text x={first.x} y={first.y - 22}>
          {position !== undefined && t('position ', 'posição ')}
          {number(n)}
        </text>
      </g>
    )
  })
}

type FlightProps = Pick<ScoreProps, 'onPick'> & Pick<Placed, 'pointOf'> & { arrow: Arrow; text: string; look: string }

/** An arrow is drawn from left to right, and then turned towards its receiver. */
function Flight({ arrow, pointOf, text, look, onPick }: FlightProps) {
  const [from, to] = [pointOf(arrow.from), pointOf(arrow.to)]
  const tip = Math.hypot(to.x - from.x, to.y - from.y) - 6
  const degrees = (Math.atan2(to.y - from.y, to.x - from.x) * 180) / Math.PI
  const button = onPick && {
    role: 'button' as const,
    tabindex: 0,
    'aria-pressed': look === 'picked',
    onClick: () => onPick(arrow),
    onKeyDown(event: KeyboardEvent) {
      if (event.key !== 'Enter' && event.key !== ' ') return
      event.preventDefault()
      onPick(arrow)
    },
  }
  return (
    <g
      class={`flight ${voiceOf(arrow.from.link)} ${look} ${to.x < from.x ? 'backwards' : ''}`}
      transform={`translate(${from.x} ${from.y}) rotate(${degrees})`}
      {...button}
    >
      <title>{text}</title>
      <rect y="-7" width={Math.max(0, tip)} height="14" rx="7" />
      <path class="shaft" d={`M5 0H${tip - 6}`} />
      <path d={`M${tip} 0l-9 -3.4v6.8z`} />
    </g>
  )
}

/** A hollow note sends, a solid note receives, and a fermata means that something is on disk. */
function NoteHead({ kind }: { kind: 'sent' | 'received' | 'stored' }) {
  if (kind !== 'stored') return <ellipse class={`head ${kind}`} rx="5.2" ry="3.9" transform="rotate(-20)" />
  return <path class="fermata" d="M-7 -5a7 7 0 0 1 14 0M-1 -7a1 1 0 1 0 2 0a1 1 0 1 0 -2 0" />
}

/** A label that has no room is left out. The list below the score has them all. */
function Labels({ notes, pointOf, textOf }: Placed & { textOf(note: Note): string | undefined }) {
  const taken = new Map<number, number>()
  return notes.map((note, index) => {
    const text = textOf(note)
    if (text === undefined) return null
    const { x, y } = pointOf(note)
    const half = (text.length * LETTER) / 2
    // Arrows reach the clients from below, so their labels are better placed above.
    const [above, below] = [y + LABEL_DROP - LINE_GAP, y + LABEL_DROP]
    const row = (isServer(note.process) ? [below, above] : [above, below]).find(
      (height) => x - half >= (taken.get(height) ?? Number.NEGATIVE_INFINITY),
    )
    if (row === undefined) return null
    taken.set(row, x + half + 10)
    return (
      <text key={index} class="label" x={x} y={row}>
        {text}
      </text>
    )
  })
}

export function Legend() {
  const stroke = <path class="shaft" d="M-9 0H9" />
  const bend = <path class="shaft" d="M-4 -9V-4C-4 2 4 -2 4 4V9" />
  const signs: [look: string, sign: ComponentChildren, text: string][] = [
    ['', NoteHead({ kind: 'sent' }), t('sends', 'envia')],
    ['', NoteHead({ kind: 'received' }), t('receives', 'recebe')],
    ['lowered', NoteHead({ kind: 'stored' }), t('on disk', 'no disco')],
    ['', bend, t('each server writes it to its file', 'cada servidor o escreve no arquivo')],
    ['ask', stroke, t('request and reply', 'pedido e resposta')],
    ['copy', stroke, t('copy', 'cópia')],
    ['ack', stroke, t('“I have it”', '“já tenho”')],
    ['tell', stroke, t('to subscribers', 'aos assinantes')],
    ['dim', stroke, t('other messages', 'outras mensagens')],
  ]
  return (
    <ul class="legend" aria-label={t('Legend', 'Legenda')}>
      {signs.map(([look, sign, text]) => (
        <li key={text}>
          <svg viewBox="-10 -10 20 20" width="20" height="20" aria-hidden="true">
            <g class={look}>{sign}</g>
          </svg>
          {text}
        </li>
      ))}
    </ul>
  )
}
