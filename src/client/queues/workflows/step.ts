/** The name by which a replay finds a step again, and the errors of steps. */
import { createHash } from 'node:crypto'
import type { Data } from '../../../protocol/envelope.ts'
import { quote } from '../../../protocol/errors.ts'
import { LIMITS } from '../../../protocol/limits.ts'
import type { Inherited } from '../../../protocol/lineage.ts'
import { type EndedStep, stepPrefix } from '../../../protocol/steps.ts'
import { CallError } from '../../error.ts'
import { FinalStepError, WorkFailure } from './errors.ts'

/** The running workflow. `inherit` has the fields that its steps get from it. */
export type Parent = { queue: string; n: number; lease: number; inherit: Inherited }

/** The `dedupe` name by which a later attempt finds the same step. It must be equal in all libraries and releases. */
export function dedupeOf({ n, queue }: Parent, name: string): string {
  const fullName = stepPrefix(n, queue) + name
  return fullName.length <= LIMITS.keyLength ? fullName : `${n}#${createHash('sha256').update(fullName).digest('hex')}`
}

/** Makes a request, and repeats it until it is answered or the attempt has ended. */
export type Ask = (service: string, fields: Data) => Promise<Data>

/** The error with which `job.step` rejects if the step has ended without a result. */
export function errorOfStep(
  step: { name: string; n: number; queue: string },
  { state, error, details }: Omit<EndedStep, 'n'>,
): CallError {
  const job = `step ${quote(step.name)}: job ${step.n} of queue ${quote(step.queue)}`
  if (state === 'dead')
    return new WorkFailure('job_dead', `${job} is dead: ${error ?? 'its last lease ran out'}`, details)
  if (state === 'dropped') return new FinalStepError('job_dropped', `${job} was dropped`)
  if (state === 'erased') return new FinalStepError('expired', `${job} has no result: that was erased, or has expired`)
  return new CallError('unauthorised', `${job} has ended, but the key lacks --read for its queue`, false, 'no_right')
}
