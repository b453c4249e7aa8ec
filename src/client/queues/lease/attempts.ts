/** Makes the attempts of a take, with what their handlers need for steps and progress. */
import type { CallError } from '../../error.ts'
import { supports } from '../../features.ts'
import { Attempt, type AttemptHost } from '../job.ts'
import { Steps } from '../steps/steps.ts'
import type { OnGone } from './checker.ts'
import type { Holder, Taken } from './types.ts'

export function createAttempts(taken: Taken, holder: Holder, report: AttemptHost['report'], onGone: OnGone): Attempt[] {
  const { lease, level = 0 } = taken
  const { queue, call, warn, strictSteps } = holder
  const host: AttemptHost = {
    isLinked: supports(level, 'linkedSteps'),
    isLast: isLastAttempt(taken),
    onLastUnknown: holder.onLastUnknown,
    createSteps: (job) => {
      const { channel, n, inherit } = job
      const onFailure = (error: unknown): void =>
        (error as CallError).code === 'lease_lost' ? onGone(error, (one) => one === job) : job.abort(error)
      return new Steps({ queue, channel, n, lease, inherit }, { call, warn, strictSteps, onFailure })
    },
    onLateStep: ({ message }) => warn('a step was not added', { queue, why: message }),
    report,
  }
  return taken.jobs.map((item) => new Attempt(item, lease, host))
}

/** A last attempt has a lease to itself, and only a last attempt must run alone. */
function isLastAttempt({ last, alone, jobs, level = 0 }: Taken): boolean | undefined {
  if (last || alone) return true
  const isKnown = jobs.length > 1 || supports(level, 'fairJobs')
  return isKnown ? false : undefined
}
