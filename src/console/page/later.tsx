/** Pages that the first screen does not wait for. Their modules are nearly half of the code. */
import { signal } from '@preact/signals'
import type { FunctionComponent } from 'preact'
import { useEffect } from 'preact/hooks'
import { t } from './words.ts'

/** A page is also loaded unasked after this time, so that it is there if the console goes away. */
const UNASKED_MS = 3000

export function later(importPage: () => Promise<FunctionComponent>): FunctionComponent {
  const loaded = signal<FunctionComponent>(() => null)
  const load = async (): Promise<void> => {
    loaded.value = await importPage().catch(() => NotLoaded)
  }
  setTimeout(load, UNASKED_MS)
  return () => {
    useEffect(() => void load(), [])
    return <loaded.value />
  }
}

/** Browsers remember that an import has failed, until the page is loaded again. */
function NotLoaded() {
  return (
    <p class="bad" role="alert">
      {t('This page could not be loaded. Reload it.', 'Não foi possível carregar esta página. Recarregue-a.')}
    </p>
  )
}
