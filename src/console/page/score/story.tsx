/** The story of one event: what it says, its score, and its timeline in words. */
import { type ReadonlySignal, signal, useSignal } from '@preact/signals'
import type { ComponentChildren } from 'preact'
import { useEffect, useMemo, useState } from 'preact/hooks'
import type { PublicLine } from '../../../protocol/console/live.ts'
import { request } from '../api.ts'
import { bars, isServing, notes, now, status } from '../live.ts'
import { shownName } from '../queue-names.ts'
import { useWidth } from '../width.ts'
import { capitalised, duration, eventNamed, number, processNamed, t } from '../words.ts'
import { describeStep, isAtClient, labelOf } from './describe.ts'
import { findJourney, type Journey, type Milestone, mainMessagesOf, makerOf, outlineOf, type Step } from './journey.ts'
import { layOut, type Note } from './notes.ts'
import { END, Player, type PlayerProps } from './player.tsx'
import { Score, type ScoreProps, Transcript } from './score.tsx'

/** The traces of all processes reach the page within this time. */
const SETTLE_MS = 700
/** When a story is looked for again, in ms after it was chosen. A server that was away writes the event late. */
const LOOKS_MS = [0, 500, 1000, 2000, 4000, 8000, 16_000, 32_000, 64_000]

/** A title shrinks between these sizes to fit one row, in pixels. At the smallest, two rows take the same height. */
const TITLE_SIZES = { least: 16, most: 30 }
/** The usual width of a letter in a title, as a part of its size. */
const TITLE_LETTER = 0.52

/** The choice holds for every story that follows. */
const showsOthers = signal(false)

export type Choice = { log: string; position: number }

export type StoryProps = Pick<ScoreProps, 'byClocks' | 'onPick' | 'picked'> &
  Pick<PlayerProps, 'entrance' | 'onUse'> & {
    position: number
    /** The public file of the event; by default `publications`. */
    log?: string
    /** A text above the score, about the notes that it shows. */
    explain?(notes: readonly Note[]): ComponentChildren
    /** Further buttons beside the player. */
    children?: ComponentChildren
  }

/** The cluster writes to these files unasked, so their events are no example of a message. */
const HOUSEKEEPING = ['routes', 'cuts', '_rules']

/** The newest event whose whole journey is likely to be in the traces. A publication is preferred. */
export function newestFinished(): Choice | null {
  const serving = status.peek()?.servers.filter(isServing) ?? []
  const row = bars.get(`server-${serving[0]?.rank}`) ?? []
  const tracedSince = Math.max(...serving.map(({ rank }) => notes.get(`server-${rank}`)?.[0]?.at ?? Infinity))
  // Under load, the bars on both sides of a gap belong to events that were only partly traced.
  const isGap = (index: number): boolean => 'until' in (row[index] ?? {})
  const all = row.flatMap((bar, index) =>
    'n' in bar && !HOUSEKEEPING.includes(bar.log) && bar.at > tracedSince && bar.at < now.peek() - SETTLE_MS
      ? { ...bar, isWhole: !isGap(index - 1) && !isGap(index + 1) }
      : [],
  )
  const best = all.findLast(({ log, isWhole }) => isWhole && log === 'publications') ?? all.at(-1)
  return best === undefined ? null : { log: best.log, position: best.n }
}

type FoundJourney = { line: PublicLine; journey: Journey | null; servers: string[] }

/** The previous story stays until the next one is there, so the page does not flicker. */
function useStory(log: string, position: number): FoundJourney | Error | null {
  const [found, setFound] = useState<FoundJourney | Error | null>(null)
  useEffect(() => {
    let isWanted = true
    let line: PublicLine | undefined
    let mostNotes = -1
    const look = async (): Promise<void> => {
      line ??= await request<PublicLine>(`/line?log=${encodeURIComponent(log)}&n=${position}`)
      const { view, servers = [] } = status.peek() ?? {}
      const journey = findJourney(notes, line, view?.quorum ?? 0)
      // Old notes are discarded, so a later look may find less.
      if (!isWanted || (journey?.focus.size ?? 0) <= mostNotes) return
      mostNotes = journey?.focus.size ?? 0
      setFound({ line, journey, servers: servers.map(({ rank }) => `server-${rank}`) })
    }
    const fail = (error: Error): void => {
      if (isWanted && line === undefined) setFound(error)
    }
    const timers = LOOKS_MS.map((ms) => setTimeout(() => look().catch(fail), ms))
    return () => {
      isWanted = false
      for (const timer of timers) clearTimeout(timer)
    }
  }, [log, position])
  return found
}

export function Story(props: StoryProps) {
  const found = useStory(props.log ?? 'publications', props.position)
  if (found === null) return <p class="faint">{t('Reading the files…', 'Lendo os arquivos…')}</p>
  if (found instanceof Error)
    return (
      <div class="notice warn row">
        {t('This event cannot be shown', 'Não é possível mostrar este evento')}: {found.message}. {props.children}
      </div>
    )
  const { line, journey, servers } = found
  if (journey === null) return <Untraced line={line}>{props.children}</Untraced>
  return <Traced key={line.n} {...props} line={line} journey={journey} servers={servers} />
}

function Traced({
  line,
  journey,
  servers,
  byClocks = false,
  ...props
}: StoryProps & FoundJourney & { journey: Journey }) {
  const played = useSignal(END)
  const { steps } = journey
  const outline = useMemo(() => (byClocks ? mainMessagesOf : outlineOf)(journey, line), [journey, byClocks])
  const hasOthers = !byClocks && journey.notes.length > outline.length
  const drawn = hasOthers && showsOthers.value ? journey.notes : outline
  const places = useMemo(() => layOut(drawn, byClocks), [drawn])
  const began = steps[0]!.note.at
  const noteOf = (milestone: Milestone) => steps.find((step) => step.milestone === milestone)?.note
  const [safe, answered] = [noteOf('safe'), noteOf('answered')]
  const mark =
    safe && !byClocks
      ? {
          note: safe,
          before: t('could still be lost', 'ainda pode se perder'),
          text: t('can no longer be lost', 'já não se perde'),
        }
      : undefined
  const labelsOf = (step: Step): string[] => {
    const [words, time] = [labelOf(step), duration(step.note.at - began)]
    return words === undefined ? [] : [`${words}, ${time}`, time]
  }
  const timeline = steps.map((step) => ({
    place: places.get(step.note) ?? END,
    time: duration(step.note.at - began),
    text: describeStep(step, journey, line.n, servers.length),
  }))
  return (
    <article class="story" data-position={line.n}>
      <div class="story-head row">
        <Title line={line}>
          {safe && (
            <>
              {t('Safe after', 'Segura após')} <b>{duration(safe.at - began)}</b>.{' '}
            </>
          )}
          {answered && (
            <>
              {isAtClient(answered)
                ? t('Answered after', 'Respondida após')
                : t('Answer on its way after', 'Resposta a caminho após')}{' '}
              <b>{duration(answered.at - began)}</b>.{' '}
            </>
          )}
          {byClocks
            ? t('This was its path, by the machines’ own clocks.', 'Este foi o caminho, pelo relógio de cada máquina.')
            : t(
                'Time runs to the right, with pauses shortened.',
                'O tempo corre para a direita, com pausas encurtadas.',
              )}
        </Title>
        <div class="row">
          {props.children}
          <Player
            played={played}
            stops={byClocks ? [...places.values()] : timeline.map(({ place }) => place).sort((a, b) => a - b)}
            entrance={props.entrance}
            onUse={props.onUse}
          />
        </div>
      </div>
      {props.explain && <p class="lead">{props.explain(drawn)}</p>}
      <Score
        notes={drawn}
        focus={journey.focus}
        labels={new Map(steps.map((step) => [step.note, labelsOf(step)]))}
        processes={servers}
        mark={mark}
        event={{ position: line.n, written: journey.written }}
        byClocks={byClocks}
        played={played}
        onPick={props.onPick}
        picked={props.picked}
        showsOthers={hasOthers ? showsOthers : undefined}
      />
      {!byClocks && <Timeline timeline={timeline} played={played} />}
      <Transcript notes={[...places.keys()]} byClocks={byClocks} onToggle={props.onUse} />
    </article>
  )
}

type TimelineProps = { timeline: { place: number; time: string; text: string }[]; played: ReadonlySignal<number> }

function Timeline({ timeline, played }: TimelineProps) {
  const current = played.value === END ? undefined : timeline.findLast(({ place }) => place <= played.value)
  return (
    <ol class="timeline" aria-label={t('Timeline', 'Linha do tempo')}>
      {timeline.map((step) => (
        <li key={step.text} aria-current={step === current ? 'step' : undefined}>
          <b class="number">{step.time}</b> <span>{step.text}</span>
        </li>
      ))}
    </ol>
  )
}

/** Without a trace, the event's line still says who made it and where it stands. */
function Untraced({ line, children }: { line: PublicLine; children: ComponentChildren }) {
  const maker = capitalised(processNamed(makerOf(line)))
  const [seq, clock, n] = [line.seq, line.clock, line.n].map((value) => number(value))
  return (
    <article class="story" data-position={line.n}>
      <div class="story-head row">
        <Title line={line}>
          {t('This is what its line in the files says.', 'É isto que a sua linha nos arquivos diz.')}
        </Title>
        <div class="row">{children}</div>
      </div>
      <ol class="facts">
        <li>
          {t('A client sent a request with the id', 'Um cliente enviou um pedido com o id')} <code>{line.id}</code>.
        </li>
        <li>
          {t(
            `${maker} took it, as its event number ${seq}, at Lamport time ${clock}.`,
            `${maker} o aceitou, como seu evento número ${seq}, no tempo de Lamport ${clock}.`,
          )}
        </li>
        <li>
          {t(`It was replicated, and became position ${n} in`, `Foi replicado e ficou com a posição ${n} em`)}{' '}
          <code>{line.log}.jsonl</code>.
        </li>
      </ol>
      <p class="faint">
        {t(
          'There is no score for it. The cluster is traced only while this page is open, and under load only in part.',
          'Não há partitura para ele. O cluster só é rastreado enquanto esta página está aberta, e sob carga só em parte.',
        )}
      </p>
    </article>
  )
}

function Title({ line, children }: { line: PublicLine; children: ComponentChildren }) {
  const isSaid = line.message !== undefined
  const title = line.payload ?? (isSaid ? `“${line.message}”` : capitalised(eventNamed(line.log)))
  const sender = line.user === '' ? '' : `${line.user} ${t('in', 'em')} `
  const [box, width] = useWidth()
  const size = Math.max(TITLE_SIZES.least, Math.min(TITLE_SIZES.most, width / (title.length * TITLE_LETTER)))
  return (
    <div class="story-title" ref={box}>
      <p class="faint byline">{isSaid ? `${sender}#${shownName(line.channel ?? '')}` : `${line.log}.jsonl`}</p>
      <h2 class={size === TITLE_SIZES.least ? 'long' : ''} style={{ fontSize: `${size}px` }} title={title}>
        {title}
      </h2>
      <p class="faint">{children}</p>
    </div>
  )
}
