/** The signs of a score, and what they mean. */
import type { Signal } from '@preact/signals'
import type { ComponentChildren } from 'preact'
import { t } from '../words.ts'
import { type Voice, voiceOf } from './describe.ts'
import type { Engraving, Manuscript } from './engraving.ts'
import { isThroughProxy } from './notes.ts'

/** A hollow note sends, a solid note receives, and a fermata means that something is on disk. */
export function NoteHead({ kind }: { kind: 'sent' | 'received' | 'stored' }) {
  if (kind !== 'stored') return <ellipse class={`head ${kind}`} rx="5.2" ry="3.9" transform="rotate(-20)" />
  return <path class="fermata" d="M-7 -5a7 7 0 0 1 14 0M-1 -7a1 1 0 1 0 2 0a1 1 0 1 0 -2 0" />
}

type Sign = [isDrawn: boolean, shape: ComponentChildren, text: string]

function signsOf({ notes, processes = [], mark, byClocks }: Manuscript, { arrows, bars }: Engraving): Sign[] {
  const line = (look: string) => <path class={look} d="M-9 0H9" />
  const upright = (look: string) => <path class={look} d="M0 -9V9" />
  const note = (kind: 'sent' | 'received' | 'stored', text: string): Sign => [
    notes.some((one) => one.kind === kind),
    <NoteHead kind={kind} />,
    text,
  ]
  const arrow = (voice: Voice, text: string): Sign => [
    notes.some((one) => 'link' in one && voiceOf(one.link) === voice),
    <path class={`shaft ${voice}`} d="M-10 0H8m-5 -3l5 3l-5 3" />,
    text,
  ]
  const hasIdle = processes.some((name) => notes.every(({ process }) => process !== name))
  const hasBackwards = arrows.some(({ from, target }) => target.x < from.x)
  return [
    note('sent', t('sends', 'envia')),
    note('received', t('receives', 'recebe')),
    note('stored', t('on this server’s disk', 'no disco deste servidor')),
    [mark?.before !== undefined, upright('mark-line'), t('on a majority of the disks', 'na maioria dos discos')],
    [
      bars.length > 0,
      upright('bar-line'),
      t('written to the files, at this position in the order', 'gravado nos arquivos, nesta posição da ordem'),
    ],
    arrow('ask', t('request, reply', 'pedido, resposta')),
    arrow('copy', t('copy', 'cópia')),
    arrow('ack', t('“I have it”', '“já tenho”')),
    arrow('tell', t('to subscribers', 'aos assinantes')),
    arrow('other', t('other message', 'outra mensagem')),
    [notes.some(isThroughProxy), line('shaft routed'), t('through the proxy', 'pelo proxy')],
    [hasBackwards, line('shaft dashed'), t('seems to arrive before it was sent', 'parece chegar antes de sair')],
    [hasIdle, line('staff strong absent'), t('took no part', 'não participou')],
    [
      byClocks === true,
      <text x="-8" y="5">
        12
      </text>,
      t('Lamport time', 'tempo de Lamport'),
    ],
  ]
}

type LegendProps = { manuscript: Manuscript; engraving: Engraving; showsOthers: Signal<boolean> | undefined }

/** Explains the signs that this score has, and no others. */
export function Legend({ manuscript, engraving, showsOthers }: LegendProps) {
  const signs = signsOf(manuscript, engraving).filter(([isDrawn]) => isDrawn)
  return (
    <ul class="legend row" aria-label={t('Legend', 'Legenda')}>
      {signs.map(([, shape, text]) => (
        <li key={text}>
          <svg viewBox="-10 -10 20 20" width="20" height="20" aria-hidden="true">
            {shape}
          </svg>
          {text}
        </li>
      ))}
      {showsOthers && (
        <li class="others">
          <label>
            <input
              type="checkbox"
              checked={showsOthers.value}
              onChange={({ currentTarget }) => {
                showsOthers.value = currentTarget.checked
              }}
            />
            {t('Show other messages', 'Mostrar outras mensagens')}
          </label>
        </li>
      )}
    </ul>
  )
}
