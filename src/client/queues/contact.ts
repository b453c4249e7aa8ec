/** Tells when the workers of a client cannot reach the cluster, and when they can again: once for all of them. */
import { everySecond } from '../../platform/base/every-second.ts'
import type { Warn } from '../warnings.ts'

/** A change of view is over sooner, and is not worth a warning. */
const WARN_AFTER_SECONDS = 4
const NO_CONNECTION = 'there is no connection to a broker'

export type Contact = {
  /** Whether something has failed since the last answer. A take must not wait then: only an answer ends the doubt. */
  readonly isInDoubt: boolean
  failed(why: string): void
  answered(): void
  /** @param onDoubt called when a doubt has lasted a moment  @returns a function that removes the worker */
  addWorker(onDoubt: () => void): () => void
}

export function createContact(isConnected: () => boolean, warn: Warn): Contact {
  const workers = new Set<() => void>()
  let why: string | null = null
  let seconds = 0
  let stop = (): void => {}

  const checkContact = (): void => {
    if (!isConnected()) why = NO_CONNECTION
    // A busy worker may have nothing to ask after it has reconnected.
    else if (why === null || why === NO_CONNECTION) return
    if (++seconds === 2) for (const onDoubt of workers) onDoubt()
    if (seconds === WARN_AFTER_SECONDS) warn('the cluster does not answer, and the workers keep trying', { why })
  }
  return {
    get isInDoubt() {
      return why !== null
    },
    failed(cause) {
      why = cause
    },
    answered() {
      if (seconds >= WARN_AFTER_SECONDS) warn('the cluster answers again', { after: `${seconds} s` })
      why = null
      seconds = 0
    },
    addWorker(onDoubt) {
      if (workers.add(onDoubt).size === 1) stop = everySecond(checkContact)
      return () => {
        if (workers.delete(onDoubt) && workers.size === 0) stop()
      }
    },
  }
}
