/** Starts all that a server does about storage, once its engine runs. */
import { measure } from '../../platform/metrics/measure.ts'
import type { StorageTools } from '../peers/tools.ts'
import { type Keeping, startKeeping } from './keeping.ts'
import { baseOf, createReadings } from './report.ts'
import type { Site } from './site.ts'
import { createTools } from './tools.ts'
import { createTurns } from './turns.ts'

export type ServerStorage = Keeping & StorageTools

export function startStorage(options: Omit<Site, 'turns'>): ServerStorage {
  const site = { ...options, turns: createTurns() }
  measure(createReadings(site))
  return {
    ...startKeeping(site),
    answer: createTools(site),
    base() {
      const storing = site.engine.storing()
      return storing && baseOf(storing.bases)
    },
  }
}
