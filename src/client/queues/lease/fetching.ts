/**
 * Fetches a large payload before the job's handler begins. Such a payload is stored in pieces, and does not come with
 * the job. The fetch is repeated through any outage, so an outage costs the job no attempt. It fails if the payload is
 * invalid, or if the servers keep refusing it although the job is still leased to this worker.
 */
import { pause } from '../../../platform/base/waiting.ts'
import { InvalidValue } from '../../large/value.ts'
import { JobError } from '../job.ts'
import { isRetriable } from '../polling.ts'

/**
 * The fetch fails after this many refusals, so that the job cannot block its queue. An erased job leaves its lease
 * sooner, which ends the fetch without a failure.
 */
const MAX_REFUSALS = 6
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
      if (signal.aborted || (!isRetriable(error) && ++refusals === MAX_REFUSALS)) throw error
      await checkLease()
    }
  }
}
