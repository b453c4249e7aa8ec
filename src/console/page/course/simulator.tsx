/** Plays a run of the simulator. A run has tens of thousands of notes, so the score shows one passage at a time. */
import { useSignal } from '@preact/signals'
import { useMemo, useState } from 'preact/hooks'
import type { Moment, Recording } from '../../../protocol/console/recording.ts'
import { arrowsOf, isServer, layOut, type Note } from '../score/notes.ts'
import { END, Player } from '../score/player.tsx'
import { Score, Transcript } from '../score/score.tsx'
import { number, processNamed, t } from '../words.ts'
import { opened, openRecording, openSample } from './recording.ts'

/** A passage has this many notes up to the chosen place, and after it. */
const NOTES_BEFORE = 120
const NOTES_AFTER = 40
const MOMENTS_AROUND = 5
const MARK_LETTERS = 40
const COMMAND = 'npm run sim -- --seed 7 --trace run.json'

export function Simulator() {
  const { name, recording, first } = opened.value ?? {}
  return (
    <>
      <h1>{t('Play a simulated run', 'Reproduza uma simulação')}</h1>
      <p class="lead">
        {t(
          'The simulator puts a whole cluster through crashes and lost messages, in virtual time.',
          'O simulador submete um cluster inteiro a quedas e mensagens perdidas, em tempo virtual.',
        )}
      </p>
      <p class="sample-run">
        <button type="button" onClick={openSample}>
          {t('Play a sample run, in which a server crashes', 'Reproduzir um exemplo, em que um servidor cai')}
        </button>
      </p>
      <p class="lead">
        {t('In a checkout, record a run of your own with', 'Em um clone, grave a sua própria execução com')}{' '}
        <code class="command">{COMMAND}</code>
      </p>
      <label class={`drop ${recording ? '' : 'empty'}`}>
        <input
          type="file"
          class="unseen"
          accept=".json"
          onChange={({ currentTarget }) => {
            void openRecording(currentTarget.files?.[0])
            // Otherwise a newer file of the same name could not be chosen.
            currentTarget.value = ''
          }}
        />
        {t('Drop the file here, or click to choose it', 'Solte o arquivo aqui, ou clique para escolhê-lo')}
      </label>
      {recording === null && (
        <p class="notice bad" role="alert">
          {name}{' '}
          {t(
            'is not a run of the simulator. The name after --trace must end in .json.',
            'não é uma execução do simulador. O nome após --trace deve terminar em .json.',
          )}
        </p>
      )}
      {recording && <Run key={recording} {...recording} first={first} />}
    </>
  )
}

const timeOf = (at: number): string => `${number(at / 1000, 3)}\u00a0s`

function Run({ seed, profile, records, moments, first }: Recording & { first: Moment | undefined }) {
  const broken = moments.find(({ isBroken }) => isBroken)
  /** A moment, or just a place between two records. */
  const [place, setPlace] = useState<Moment | { after: number }>(
    () => broken ?? first ?? { after: records.findIndex(({ kind }) => kind === 'ordered') + 1 },
  )
  const moment = 'text' in place ? place : undefined
  const after = Math.min(records.length, Math.max(1, place.after))
  const servers = useMemo(() => [...new Set(records.map(({ process }) => process))].filter(isServer), [records])
  const nearest = moment ? moments.indexOf(moment) : moments.findLastIndex((one) => one.after <= after)
  const time = timeOf(moment?.at ?? records[after - 1]!.at)
  return (
    <>
      <div class={`grade card ${broken ? 'bad' : 'good'}`} role="status">
        <h2>
          {t('Seed', 'Semente')} {seed} ({profile}):{' '}
          {broken
            ? t('a promise was broken', 'uma promessa foi quebrada')
            : t('every promise was kept', 'todas as promessas foram cumpridas')}
        </h2>
        {broken && (
          <p class="row">
            <span lang="en">{broken.text.split('\n')[0]}</span>
            <button type="button" onClick={() => setPlace(broken)}>
              {t('Go to', 'Ir para')} {timeOf(broken.at)}
            </button>
          </p>
        )}
      </div>
      <label class="run-time row">
        {t('Time', 'Tempo')}
        <input
          type="range"
          min={0}
          max={records.length + NOTES_AFTER}
          step={NOTES_AFTER}
          value={after}
          aria-valuetext={time}
          onInput={({ currentTarget }) => setPlace({ after: currentTarget.valueAsNumber })}
        />
        <b class="number">{time}</b>
      </label>
      <Passage key={after} records={records} after={after} moment={moment} servers={servers} />
      <h2 class="moments-title">{t('What happened around this time', 'O que aconteceu por volta deste momento')}</h2>
      <ol class="moments">
        {moments.slice(Math.max(0, nearest - MOMENTS_AROUND), nearest + MOMENTS_AROUND + 1).map((one) => (
          <li key={one}>
            <button type="button" aria-current={one === moment} onClick={() => setPlace(one)}>
              <span class="number faint">{timeOf(one.at)}</span> <b>{processNamed(one.process)}</b>{' '}
              <span lang="en" class={one.isBroken ? 'bad' : ''}>
                {one === moment ? one.text : withoutFields(one.text)}
              </span>
            </button>
          </li>
        ))}
      </ol>
    </>
  )
}

type PassageProps = Pick<Recording, 'records'> & { after: number; moment: Moment | undefined; servers: string[] }

function Passage({ records, after, moment, servers }: PassageProps) {
  const played = useSignal(END)
  const showsOthers = useSignal(false)
  const first = Math.max(0, after - NOTES_BEFORE)
  const notes = useMemo(
    () => records.slice(first, after + NOTES_AFTER).map((record): Note => ({ ...record, skewMs: 0 })),
    [records, after],
  )
  const note = notes[after - 1 - first]!
  const causes = useMemo(() => (moment?.isBroken ? causesOf(note, notes) : undefined), [notes, moment])
  const drawn = useMemo(
    () => (causes && !showsOthers.value ? notes.filter((one) => causes.has(one)) : notes),
    [notes, causes, showsOthers.value],
  )
  return (
    <div class={moment?.isBroken ? 'broken-promise' : ''}>
      <Player played={played} stops={[...layOut(drawn).values()]} />
      <Score
        notes={drawn}
        processes={servers}
        played={played}
        focus={causes}
        mark={{ note, text: moment ? markOf(moment) : timeOf(note.at) }}
        showsOthers={causes && showsOthers}
      />
      <Transcript notes={drawn} />
    </div>
  )
}

/** A log line ends with its fields, as JSON. */
const withoutFields = (text: string): string => text.split(' {')[0]!

const markOf = ({ isBroken, process, text }: Moment): string =>
  isBroken
    ? t('promise broken', 'promessa quebrada')
    : `${processNamed(process)}: ${withoutFields(text).slice(0, MARK_LETTERS)}`

/** The notes that can have led to `last`: earlier ones of its process, the senders of what that received, and so on. */
function causesOf(last: Note, notes: readonly Note[]): Set<Note> {
  const senders = new Map<Note, Note>(arrowsOf(notes).map(({ from, to }) => [to, from]))
  const causes = new Set([last])
  const reached = new Set<string>()
  for (const note of notes.toReversed()) {
    if (!causes.has(note) && !reached.has(note.process)) continue
    reached.add(note.process)
    causes.add(note).add(senders.get(note) ?? note)
  }
  return causes
}
