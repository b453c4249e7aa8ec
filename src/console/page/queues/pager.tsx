import { useRef } from 'preact/hooks'
import { t } from '../words.ts'

type Props<Cursor> = {
  /** Where each later page begins that was opened. */
  trail: Cursor[]
  next: Cursor | null
  onChange(trail: Cursor[]): void
  labels?: [back: string, on: string]
}

export function Pager<Cursor>({ trail, next, onChange, labels }: Props<Cursor>) {
  const row = useRef<HTMLDivElement>(null)
  const turn = (to: Cursor[]): void => {
    // The button is disabled while the page loads, and would lose the focus.
    row.current!.focus()
    onChange(to)
  }
  if (trail.length === 0 && next === null) return null
  const [back, on] = labels ?? [t('Previous', 'Anteriores'), t('Next', 'Seguintes')]
  return (
    <div class="row" ref={row} tabIndex={-1}>
      <button type="button" disabled={trail.length === 0} onClick={() => turn(trail.slice(0, -1))}>
        {back}
      </button>
      <button type="button" disabled={next === null} onClick={() => turn([...trail, next!])}>
        {on}
      </button>
    </div>
  )
}
