/** Lets a worker drain a backlog, in the same way on all systems. Between the rounds, its handlers wait. */
import type { Connection } from '../driver.ts'
import { type JobPayload, payloadsOf } from './jobs.ts'

/** So many jobs are added at a time. */
const PART = 1000
/** A round begins with this multiple of what the fastest round so far would drain. */
const RESERVE = 2

/** Resolves when the system has confirmed the job. */
type Add = (payload: JobPayload) => Promise<unknown>

/** A call of `drain` lets one handler end. */
export function drainJobs(bytes: number, add: Add): { connection: Connection; handle(): Promise<void> | undefined } {
  const calls: (() => void)[] = []
  const handlers: (() => void)[] = []
  const { prepare, next } = keepBacklog(bytes, add, () =>
    handlers.length > 0 ? handlers.shift()!() : new Promise<void>((resolve) => calls.push(resolve)),
  )
  return {
    connection: { prepare, drain: next, drainAhead: next },
    handle: () => (calls.length > 0 ? void calls.shift()!() : new Promise((resolve) => handlers.push(resolve))),
  }
}

/**
 * `prepare` fills the backlog before a round, which is not timed.
 * @param consume removes one job; `next` calls it
 */
export function keepBacklog(
  bytes: number,
  add: Add,
  consume: () => unknown,
): { prepare(seconds: number): Promise<void>; next(): Promise<void> } {
  const payloadOf = payloadsOf(bytes)
  let added = 0
  let asked = 0
  let last = { asked: 0, seconds: 1 }
  let fastest = 0
  const addPart = (): Promise<unknown> => Promise.all(Array.from({ length: PART }, () => add(payloadOf(added++))))
  return {
    async prepare(seconds) {
      fastest = Math.max(fastest, (asked - last.asked) / last.seconds)
      last = { asked, seconds }
      while (added - asked < Math.max(PART, RESERVE * fastest * seconds)) await addPart()
    },
    async next() {
      // Early in the warm-up, the backlog may run out, because the rate is not known yet.
      if (++asked > added) await addPart()
      await consume()
    },
  }
}
