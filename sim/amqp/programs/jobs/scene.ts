/** What the parts of the program `jobs` share. */
import { setTimeout as sleep } from 'node:timers/promises'
import { CallError } from '../../../../src/client/client.ts'
import type { Cluster } from '../../cluster/cluster.ts'
import { FAULTS } from '../../faults.ts'
import type { JobLedger } from '../../ledger/jobs/fates.ts'
import { fail } from '../../ledger/records.ts'
import type { Stage } from '../../stage.ts'

/** A job's steps go to a later queue of these, so no workflow waits for itself. `journal` begins as a serial queue. */
export const QUEUES = ['orders', 'journal', 'parts', 'chores']
/** Only stories use these, and bring their own workers. */
export const SIDE_QUEUES = ['front', 'back', 'side']
/** The others are plain queues. */
export const WORKFLOW_QUEUES = ['orders', 'parts', 'front', 'back']
export const SIGNALS = ['yes', 'no']
export const DAY_MS = 86_400_000

const PATIENCE_MS = 60_000
const DISTURBANCES = [...Object.keys(FAULTS), 'clock is wrong', 'level has risen']

export type Client = ReturnType<Cluster['connect']>

export type Scene = {
  stage: Stage
  ledger: JobLedger
  /** Whether all jobs from the time of the faults have ended. */
  isSettled: boolean
  signalsSent: number
}

export const isCalm = ({ stage, isSettled }: Scene): boolean =>
  isSettled || !(stage.isUpgrading || DISTURBANCES.some((kind) => stage.ledger.cases.has(kind)))

/** For a `catch` that ignores refusals with these codes. */
export const unless =
  (...codes: string[]) =>
  (error: unknown): undefined => {
    if (!(error instanceof CallError && codes.includes(error.code))) throw error
  }

/** Waits until `find` finds nothing. @param what completes the sentence about what it still finds */
export async function waitForNone(find: () => unknown, what: string): Promise<void> {
  const end = performance.now() + PATIENCE_MS
  for (let found = await find(); found; found = await find()) {
    if (performance.now() > end) fail('stuck', `${found} ${what}`)
    await sleep(100)
  }
}
