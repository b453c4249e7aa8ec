/** Pages that the first screen does not wait for. Their modules are nearly half of the code. */
import { signal } from '@preact/signals'
import type { FunctionComponent } from 'preact'
import { useState } from 'preact/hooks'
import { usePoll } from './poll.ts'
import { t } from './words.ts'

/** A page is also loaded unasked after this time, so that it is there if the console goes away. */
const UNASKED_MS = 3000
const RETRY_MS = 1000

/** A browser aborts its requests whenever the machine's network changes, so a single failure is not reported. */
export function later(importPage: () => Promise<FunctionComponent>): FunctionComponent {
  const loaded = signal<FunctionComponent | null>(null)
  const load = async (): Promise<'done'> => {
    loaded.value = await importPage()
    return 'done'
  }
  setTimeout(() => load().catch(() => {}), UNASKED_MS)
  return () => {
    const [failures, setFailures] = useState(0)
    usePoll(RETRY_MS, () => load().catch(() => void setFailures((count) => count + 1)), [])
    if (loaded.value !== null) return <loaded.value />
    return failures > 1 ? <NotLoaded /> : null
  }
}

/** Older browsers remember that an import has failed, until the page is loaded again. */
function NotLoaded() {
  return (
    <p class="bad" role="alert">
      {t(
        'This page could not be loaded. If this text stays, reload it.',
        'Não foi possível carregar esta página. Se este texto ficar, recarregue-a.',
      )}
    </p>
  )
}
