/**
 * Tracks whether the queue workers of one client can reach the cluster. Workers report each failure and each answer
 * here. If the cluster stays unreachable for some seconds, the client logs one warning for all its workers, and another
 * one when the cluster answers again.
 */
import { everySecond } from '../../platform/base/every-second.ts'
import type { Warn } from '../warnings.ts'

/** When a server fails, the others take over in less than this time, which is not worth a warning. */
const WARN_AFTER_SECONDS = 4
/** After this time without an answer, the workers end their long polls, and ask again without waiting. */
const END_POLLS_AFTER_SECONDS = 2
const NO_CONNECTION = 'there is no connection to a broker'

export type Contact = {
  /**
   * Whether a request or the connection has failed since the last answer. Only an answer resets this, so meanwhile a
   * worker must ask for jobs without a long poll.
   */
  readonly isInDoubt: boolean
  failed(problem: string): void
  answered(): void
  /**
   * @param onDoubt called once when the cluster has been unreachable for two seconds
   * @returns a function that removes the worker
   */
  addWorker(onDoubt: () => void): () => void
}

export function createContact(isConnected: () => boolean, warn: Warn): Contact {
  const workers = new Set<() => void>()
  /** Why the cluster seems unreachable, or null if it does not. */
  let problem: string | null = null
  let secondsInDoubt = 0
  let stopChecking = (): void => {}

  const checkContact = (): void => {
    if (!isConnected()) problem = NO_CONNECTION
    // The time after a reconnection does not count, because a busy worker may have no request to make.
    else if (problem === null || problem === NO_CONNECTION) return
    if (++secondsInDoubt === END_POLLS_AFTER_SECONDS) for (const onDoubt of workers) onDoubt()
    if (secondsInDoubt === WARN_AFTER_SECONDS)
      warn('the cluster does not answer, and the workers keep trying', { why: problem })
  }
  return {
    get isInDoubt() {
      return problem !== null
    },
    failed(cause) {
      problem = cause
    },
    answered() {
      if (secondsInDoubt >= WARN_AFTER_SECONDS) warn('the cluster answers again', { after: `${secondsInDoubt} s` })
      problem = null
      secondsInDoubt = 0
    },
    addWorker(onDoubt) {
      if (workers.add(onDoubt).size === 1) stopChecking = everySecond(checkContact)
      return () => {
        if (workers.delete(onDoubt) && workers.size === 0) stopChecking()
      }
    },
  }
}
