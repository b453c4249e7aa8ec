import { t } from '../words.ts'

type Props<Cursor> = {
  /** Where each later page begins that was opened. */
  trail: Cursor[]
  next: Cursor | null
  onChange(trail: Cursor[]): void
  labels?: [back: string, on: string]
}

export function Pager<Cursor>({ trail, next, onChange, labels }: Props<Cursor>) {
  if (trail.length === 0 && next === null) return null
  const [back, on] = labels ?? [t('Previous', 'Anteriores'), t('Next', 'Seguintes')]
  return (
    <div class="row">
      <button type="button" disabled={trail.length === 0} onClick={() => onChange(trail.slice(0, -1))}>
        {back}
      </button>
      <button type="button" disabled={next === null} onClick={() => onChange([...trail, next!])}>
        {on}
      </button>
    </div>
  )
}
