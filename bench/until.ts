/** Waits for a condition, with a limit that only a broken system reaches. */
import { setTimeout as sleep } from 'node:timers/promises'

const LIMIT_MS = 300_000

export async function until(condition: () => Promise<boolean>, failure: string): Promise<void> {
  for (const deadline = Date.now() + LIMIT_MS; !(await condition()); await sleep(20))
    if (Date.now() > deadline) throw new Error(`${failure} within ${LIMIT_MS / 1000} s`)
}
