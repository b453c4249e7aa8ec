/** What a run with compactions needs of its servers, and what must happen in it. */
import { z } from 'zod'
import type { Application } from '../../src/protocol/service.ts'
import { type State, withInternal } from '../../src/services/index.ts'
import { keep } from '../../src/services/storage/keep.ts'
import type { Weather } from '../weather/weather.ts'

/** How far the time of a server that does not lie may be off, ms. */
export const SKEW_MS = 20

/** Lets the operator reach the internal services, and set ages of less than an hour. */
export function withOperator(app: Application<State>, { cuts }: Weather): Application<State> {
  if (cuts === null) return app
  const services = new Map(withInternal(app).services)
  services.set(keep.name, { ...services.get(keep.name)!, schema: z.custom() })
  return { ...app, services }
}

/** What must happen in a thousand seeds with compactions. */
export const CUT_CASES: readonly string[] = [
  ...['cut agreed', 'cut replaced', 'cut given up', 'cut without room', 'cut on a full disk', 'cut by a wrong clock'],
  ...['build failed', 'part split', 'live file linked', 'switch', 'switch to a fetched base', 'fetch failed'],
  ...['rebase', 'rebase in a view change', 'rebase with acknowledged events', 'purge', 'purge of damaged files'],
  ...['crash in a switch', 'crash in a rebase', 'crash in a purge', 'switch completed by a start'],
  ...['bit flip in archive', 'zeroed sector in archive', 'archive repaired', 'damaged file replaced meanwhile'],
  ...['line expired by age', 'line expired by size', 'line expired by its own time', 'line held by a job'],
  ...['message erased', 'key erased', 'channel erased', 'user erased', 'repeat erased', 'name searched for'],
  ...['erasure in several cuts', 'line written after its erasure'],
  ...['own lines erased', 'line of another kept', 'receipt complete', 'line expired by the fallback'],
  'line expired by the bound',
]
