/** Starts all that a server does about storage, once its engine runs. */
import { measure } from '../../platform/metrics/measure.ts'
import type { Data, Request } from '../../protocol/envelope.ts'
import type { Refusal } from '../../protocol/errors.ts'
import type { BaseReport } from '../../protocol/storage-tools.ts'
import { type Keeping, startKeeping } from './keeping.ts'
import { baseOf, createReadings } from './report.ts'
import type { Site } from './site.ts'
import { createTools } from './tools.ts'
import { createTurns } from './turns.ts'

export type ServerStorage = Keeping & {
  /** Answers one of the requests of protocol/storage-tools.ts. Never rejects. */
  answer(request: Request): Promise<Data | Refusal>
  base(): BaseReport | null
}

export function startStorage(options: Omit<Site, 'turns'>): ServerStorage {
  const site = { ...options, turns: createTurns() }
  const stopped = new AbortController()
  const keeping = startKeeping(site)
  measure(createReadings(site))
  return {
    wake: keeping.wake,
    answer: createTools(site, stopped.signal),
    base() {
      const storing = site.engine.storing()
      return storing && baseOf(storing.bases)
    },
    stop() {
      stopped.abort()
      return keeping.stop()
    },
  }
}
