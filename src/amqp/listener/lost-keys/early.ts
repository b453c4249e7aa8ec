/**
 * Finds the keys that were lost *early*, below level 17. The listeners of that time dropped the messages for such a
 * key's routes, so its publishers rely on never being refused. The list of keys does not say when it has lost a key, so
 * the listener records the keys that are missing below that level, or in its first term directly after the rise.
 */
import type { Common } from '../common.ts'
import { hasOwner, type Saved } from '../saved.ts'
import { isRefused, type Term } from '../term.ts'

/** No confirmed message is dropped for the routes of a key that is lost at this level or above. */
const KEEPING_LEVEL = 17
/** A node that is upgraded raises the level while its listener starts. */
const STARTING_MS = 600_000

async function hasJustRisen(term: Term): Promise<boolean> {
  try {
    const { items, timestamp } = await term.readFresh('listener:rise', { level: KEEPING_LEVEL })
    const [rise] = items as { timestamp: number }[]
    return rise !== undefined && Math.abs(Number(timestamp) - rise.timestamp) < STARTING_MS
  } catch (error) {
    // A server of 0.4.0 has been at that level for an unknown time.
    if (isRefused(error, 'unknown_service')) return false
    throw error
  }
}

/** @param lost the owners of routes that the list of keys lacks */
export async function findLostEarly(
  { term, saved, options }: Common,
  routes: readonly Saved[],
  lost: readonly string[],
): Promise<ReadonlySet<string>> {
  const recorded = routes.find((route) => route.kind === 'lost')?.keys
  const { level } = await term.readFresh('listener', {})
  const isEarly = Number(level) < KEEPING_LEVEL || (recorded === undefined && (await hasJustRisen(term)))
  const keys = [...new Set(lost)].filter((key) => isEarly || recorded?.includes(key)).sort()
  const record = (): void =>
    void saved.set({ kind: 'lost', name: 'keys', keys }).catch(({ message: why }: Error) => {
      if (!term.ended.aborted) options.warn('cannot record the lost keys', { why })
    })
  // An empty record shows that the first term is over. It is not needed until a key owns a route.
  if (recorded === undefined ? isEarly : recorded.join() !== keys.join()) {
    if (recorded !== undefined || routes.some(hasOwner)) record()
    else saved.beforeOwned = record
  }
  return new Set(keys)
}
