/** Fetches the large payload of a leased job. An outage costs no attempt, because the fetch has no deadline. */
import { pause } from '../../../platform/base/waiting.ts'
import { InvalidValue } from '../../large/value.ts'
import { JobError } from '../job.ts'
import { isRetriable } from '../polling.ts'

/** An erased job leaves its lease within so many tries. A job that stays fails, so that it cannot block its queue. */
const MOST_REFUSALS = 6
const PAUSE_MS = 500

/**
 * @param checkLease aborts the signal if the job has left its lease
 * @throws the error with which the attempt fails, unless the signal is aborted
 */
export async function fetchPayload(
  fetch: () => Promise<unknown>,
  checkLease: () => Promise<unknown>,
  signal: AbortSignal,
): Promise<unknown> {
  for (let refusals = 0; ; await pause(PAUSE_MS, signal)) {
    try {
      return await fetch()
    } catch (error) {
      if (error instanceof InvalidValue) throw new JobError(error.description, { final: true })
      if (signal.aborted || (!isRetriable(error) && ++refusals === MOST_REFUSALS)) throw error
      await checkLease()
    }
  }
}
