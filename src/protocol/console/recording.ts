/** The file that `npm run sim -- --seed S --trace run.json` writes, and that the console's Lab plays. */
import type { TraceRecord } from '../trace.ts'

export type Recording = {
  format: 'compasso-simulation-1'
  seed: number
  profile: string
  /** In the order in which they happened. `at` is virtual time since the start of the run. */
  records: (TraceRecord & { process: string })[]
  moments: Moment[]
}

/** A fault, a log line or a broken promise. `after` is the number of records before it. */
export type Moment = { at: number; after: number; process: string; text: string; isBroken: boolean }
