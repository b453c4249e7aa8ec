/** Chooses a position: a bar line that moves along a staff, buttons for single steps, and a field for an exact number. */
import { useState } from 'preact/hooks'
import { number, t } from '../words.ts'

export function Slider({ position, last, onMove }: { position: number; last: number; onMove(position: number): void }) {
  /** What is being typed. New events render the field again, and must not overwrite this. */
  const [draft, setDraft] = useState<string | null>(null)
  const move = (to: number): void => onMove(Math.max(0, Math.min(last, Math.round(to))))
  const jumps: [to: number, text: string, label?: string][] = [
    [0, t('Beginning', 'Início')],
    [position - 1, '◀', t('One event back', 'Um evento para trás')],
    [position + 1, '▶', t('One event forward', 'Um evento adiante')],
    [last, t('Newest', 'Mais novo')],
  ]
  return (
    <div class="past-slider">
      <input
        type="range"
        min={0}
        max={last}
        value={position}
        aria-label={t('Position in the order', 'Posição na ordem')}
        style={{ '--played': `${(100 * position) / (last || 1)}%` }}
        onInput={(event) => move(event.currentTarget.valueAsNumber)}
      />
      <div class="row">
        <label>
          {t('Position', 'Posição')}{' '}
          <input
            type="number"
            min={0}
            max={last}
            value={draft ?? position}
            onInput={(event) => setDraft(event.currentTarget.value)}
            onChange={({ currentTarget: { value } }) => {
              if (value !== '') move(Number(value))
              setDraft(null)
            }}
          />{' '}
          {t('of', 'de')} {number(last)}
        </label>
        <div class="row">
          {jumps.map(([to, text, label]) => (
            <button key={text} type="button" aria-label={label} onClick={() => move(to)}>
              {text}
            </button>
          ))}
        </div>
      </div>
    </div>
  )
}
