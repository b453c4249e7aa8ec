/** Draws a score: a line for each process, a note for each thing it does, and a bar line for each position in the order. */
import { type ReadonlySignal, type Signal, signal } from '@preact/signals'
import type { ComponentChildren } from 'preact'
import { useId, useLayoutEffect, useMemo } from 'preact/hooks'
import { useWidth } from '../width.ts'
import { locale, number, processNamed, t } from '../words.ts'
import { describeArrow, describeNote, voiceOf } from './describe.ts'
import { type Engraving, engrave, type Label, type Look, type Manuscript, type Typesetter } from './engraving.ts'
import { BASELINE, type Stroke } from './labels.ts'
import { Legend, NoteHead } from './legend.tsx'
import { type Arrow, arrowsOf, isServer, isThroughProxy, layOut, type Note } from './notes.ts'
import type { Slur } from './slurs.ts'

/** The texts get their type from here and not from a style sheet, so that they are drawn as they were measured. */
const fontOf = (look: Look): string => `${look === 'bar' ? '700' : 'italic'} 13.5px "Source Serif", Georgia, serif`

/** Changes when a font has arrived, and all texts must be measured again. */
const fontsLoaded = signal(0)
document.fonts.addEventListener('loadingdone', () => fontsLoaded.value++)

const ruler = document.createElement('canvas').getContext('2d')!

/** Measures the texts in the type in which the browser draws them. */
const typesetterOf = (isOneEvent: boolean): Typesetter => ({
  widthOf(text, look) {
    ruler.font = fontOf(look)
    return ruler.measureText(text).width
  },
  barText: (position) => `${isOneEvent ? t('position ', 'posição ') : ''}${number(position)}`,
})

export type ScoreProps = Manuscript & {
  /** The notes to draw in full colour; by default all. */
  focus?: ReadonlySet<Note> | undefined
  /** How much has been played, as a place of `layOut`. Infinity shows everything. */
  played?: ReadonlySignal<number> | undefined
  /** Makes the arrows buttons. */
  onPick?: ((arrow: Arrow) => void) | undefined
  picked?: Arrow | null | undefined
  /** Adds a switch for the other messages to the legend. */
  showsOthers?: Signal<boolean> | undefined
}

export function Score(props: ScoreProps) {
  const { notes, focus, mark, event, byClocks = false, played, onPick, picked } = props
  const [sheet, room] = useWidth<HTMLElement>()
  const places = useMemo(() => layOut(notes, byClocks), [notes, byClocks])
  const engraving = useMemo(
    () => engrave(props, room, typesetterOf(event !== undefined)),
    [places, mark?.note, mark?.text, room, locale(), fontsLoaded.value],
  )
  const { width, height, lines, points, scroll } = engraving
  const xOf = (place: number): number => xOfPlace(place, places, points)
  const isBright = (note: Note): boolean => focus?.has(note) ?? true
  const active = new Set(notes.map(({ process }) => process))

  useLayoutEffect(
    () =>
      played?.subscribe((place) =>
        sheet.current?.scrollTo(Number.isFinite(place) ? xOf(place) - room * 0.7 : scroll, 0),
      ),
    [played, engraving],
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
            <Mark engraving={engraving} isShaded={mark?.before !== undefined} />
            <path class="bar-line" d={engraving.bars.map(pathOf).join('')} />
            {engraving.arrows.map(({ arrow, ...slur }, index) => (
              <Flight
                key={index}
                arrow={arrow}
                slur={slur}
                text={describeArrow(arrow, byClocks)}
                look={arrow.to === picked?.to ? 'picked' : isBright(arrow.to) ? '' : 'dim'}
                onPick={isBright(arrow.to) ? onPick : undefined}
              />
            ))}
            {[...points].map(([note, { x, y }], index) =>
              note.kind === 'ordered' || note.kind === 'counted' ? null : (
                <g
                  key={index}
                  transform={`translate(${x} ${y})`}
                  class={`${colourOf(note)} ${isBright(note) ? '' : 'dim'}`}
                >
                  <title>{describeNote(note)}</title>
                  <NoteHead kind={note.kind} />
                </g>
              ),
            )}
            <Labels labels={engraving.labels.filter(({ look }) => look !== 'mark')} />
          </Curtain>
        </svg>
      </section>
      {width > room && <p class="more">{t('The score scrolls sideways →', 'A partitura rola para o lado →')}</p>}
      <Legend manuscript={props} engraving={engraving} showsOthers={props.showsOthers} />
    </div>
  )
}

type TranscriptProps = { notes: readonly Note[]; byClocks?: boolean; onToggle?: (() => void) | undefined }

export function Transcript({ notes, byClocks = false, onToggle }: TranscriptProps) {
  return (
    <details class="transcript" onToggle={onToggle}>
      <summary>{t('Every arrow, in words', 'Cada seta, em palavras')}</summary>
      <ol>
        {arrowsOf(notes).map((arrow, index) => (
          <li key={index}>{describeArrow(arrow, byClocks)}</li>
        ))}
      </ol>
    </details>
  )
}

const pathOf = ({ from, to }: Stroke): string => `M${from.x} ${from.y}L${to.x} ${to.y}`
const colourOf = (note: Note | undefined): string => (note !== undefined && 'link' in note ? voiceOf(note.link) : '')

/** Where a place of the player is on the sheet. Between two notes, the playhead moves evenly. */
function xOfPlace(place: number, places: ReadonlyMap<Note, number>, points: Engraving['points']): number {
  const stops = [...places].map(([note, at]) => ({ at, x: points.get(note)!.x }))
  const before = stops.findLast(({ at }) => at <= place) ?? { at: 0, x: 0 }
  const after = stops.find(({ at }) => at > place)
  return before.x + (place - before.at) * (after ? (after.x - before.x) / (after.at - before.at) : 1)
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

function Mark({ engraving: { mark, labels, height }, isShaded }: { engraving: Engraving; isShaded: boolean }) {
  const id = useId()
  if (mark === undefined) return null
  return (
    <g class="mark">
      {isShaded && (
        <>
          <linearGradient id={id}>
            <stop offset="0" stop-opacity="0" />
            <stop offset="1" stop-opacity="0.16" />
          </linearGradient>
          <rect width={mark.to.x} height={height} fill={`url(#${id})`} />
        </>
      )}
      <path class="mark-line" d={pathOf(mark)} />
      <Labels labels={labels.filter(({ look }) => look === 'mark')} />
    </g>
  )
}

/** A label has the colour of its note. `textLength` holds it in its box, whatever font the browser uses. */
function Labels({ labels }: { labels: readonly Label[] }) {
  return labels.map(({ text, look, box, note }, index) => (
    <text
      key={index}
      class={`label ${colourOf(note)}`}
      style={{ font: fontOf(look) }}
      x={box.left}
      y={box.top + BASELINE}
      textLength={box.right - box.left}
    >
      {text}
    </text>
  ))
}

type FlightProps = Pick<ScoreProps, 'onPick'> & { arrow: Arrow; slur: Slur; text: string; look: string }

function Flight({ arrow, slur, text, look, onPick }: FlightProps) {
  const { from, control, to, target } = slur
  const degrees = (Math.atan2(target.y - to.y, target.x - to.x) * 180) / Math.PI
  const curve = `M${from.x} ${from.y}Q${control.x} ${control.y} ${to.x} ${to.y}`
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
    <g class={`flight ${voiceOf(arrow.from.link)} ${look} ${target.x < from.x ? 'backwards' : ''}`} {...button}>
      <title>{text}</title>
      <path class="halo" d={curve} />
      <path class={isThroughProxy(arrow.to) ? 'shaft routed' : 'shaft'} d={curve} />
      <path d="M-6 0l-9 -3.4v6.8z" transform={`translate(${target.x} ${target.y}) rotate(${degrees})`} />
    </g>
  )
}
