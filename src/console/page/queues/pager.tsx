import { useLayoutEffect, useRef } from 'preact/hooks'
import { t } from '../words.ts'

type Props<Cursor> = {
  /** Where each later page begins that was opened. */
  trail: Cursor[]
  next: Cursor | null
  onChange(trail: Cursor[]): void
  labels?: [back: string, on: string]
}

/**
 * Turns back when the last page loses its last row, until a page has rows or is the first.
 * @param page null while it is being read
 */
export function useRetreat<Cursor>(
  page: { rows: number; next: Cursor | null } | null,
  trail: Cursor[],
  onChange: (trail: Cursor[]) => void,
): void {
  /** The length of the longest trail from which to turn back. A page that was empty when it was opened stays. */
  const filled = useRef(0)
  useLayoutEffect(() => {
    if (page === null) return
    if (page.rows > 0) filled.current = trail.length
    else if (page.next === null && trail.length > 0 && trail.length <= filled.current) {
      filled.current = trail.length - 1
      onChange(trail.slice(0, -1))
    }
  })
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
