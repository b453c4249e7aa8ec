/** Views that the first screen does not wait for. Their modules are nearly half of the page. */
import { signal } from '@preact/signals'
import type { FunctionComponent } from 'preact'
import { useEffect } from 'preact/hooks'
import { t } from './words.ts'

/** A view is also loaded unasked after this time, so that it is there if the console goes away. */
const UNASKED_MS = 3000

export function later(importView: () => Promise<FunctionComponent>): FunctionComponent {
  const loaded = signal<FunctionComponent>(() => null)
  const load = async (): Promise<void> => {
    loaded.value = await importView().catch(() => NotLoaded)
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
      {t(
        'This view could not be loaded. Reload the page.',
        'Não foi possível carregar esta tela. Recarregue a página.',
      )}
    </p>
  )
}
