/** Lets a worker drain a backlog, in the same way on all systems. Between the rounds, its handlers wait. */
import type { Connection } from '../driver.ts'
import { type JobPayload, payloadsOf } from './jobs.ts'

/** So many jobs are added at a time. */
const PART = 1000
/** A round begins with this multiple of what the fastest round so far would drain. */
const RESERVE = 2

/**
 * A call of `drain` lets one handler end. The backlog is filled before each round, which is not timed.
 * @param add resolves when the system has confirmed the job
 */
export function drainJobs(
  bytes: number,
  add: (payload: JobPayload) => Promise<unknown>,
): { connection: Connection; handle(): Promise<void> | undefined } {
  const payloadOf = payloadsOf(bytes)
  const calls: (() => void)[] = []
  const handlers: (() => void)[] = []
  let added = 0
  let asked = 0
  let last = { asked: 0, seconds: 1 }
  let fastest = 0
  const addPart = (): Promise<unknown> => Promise.all(Array.from({ length: PART }, () => add(payloadOf(added++))))
  return {
    connection: {
      async prepare(seconds) {
        fastest = Math.max(fastest, (asked - last.asked) / last.seconds)
        last = { asked, seconds }
        while (added - asked < RESERVE * fastest * seconds) await addPart()
      },
      async drain() {
        // The warm-up begins without a backlog, because no rate is known yet.
        if (++asked > added) await addPart()
        if (handlers.length > 0) handlers.shift()!()
        else await new Promise<void>((resolve) => calls.push(resolve))
      },
    },
    handle: () => (calls.length > 0 ? void calls.shift()!() : new Promise((resolve) => handlers.push(resolve))),
  }
}
