/** The name by which a replay finds a step again, and the errors of steps. */
import { createHash } from 'node:crypto'
import type { Data } from '../../../protocol/envelope.ts'
import { quote } from '../../../protocol/errors.ts'
import { LIMITS } from '../../../protocol/limits.ts'
import type { Inherited } from '../../../protocol/lineage.ts'
import { type EndedStep, stepPrefix } from '../../../protocol/steps.ts'
import { CallError } from '../../error.ts'

/** The running workflow. `inherit` has the fields that its steps get from it. */
export type Parent = { queue: string; n: number; lease: number; inherit: Inherited }

/** The `dedupe` name by which a later attempt finds the same step. It must be equal in all libraries and releases. */
export function dedupeOf({ n, queue }: Parent, name: string): string {
  const fullName = stepPrefix(n, queue) + name
  return fullName.length <= LIMITS.keyLength ? fullName : `${n}#${createHash('sha256').update(fullName).digest('hex')}`
}

/** Makes a request, and repeats it until it is answered or the attempt has ended. */
export type Ask = (service: string, fields: Data) => Promise<Data>

/** Another attempt would get this error again, so the parent is dead at once if its handler ends with it. */
export class FinalStepError extends CallError {
  readonly final = true

  constructor(code: string, description: string) {
    super(code, description, false)
  }
}

/** `Promise.any` throws the errors of all its steps as one. */
export const isFinalStepError = (thrown: unknown): boolean =>
  thrown instanceof FinalStepError ||
  (thrown instanceof AggregateError && thrown.errors.length > 0 && thrown.errors.every(isFinalStepError))

/** The error with which `job.step` rejects if the step has ended without a result. */
export function errorOfStep(
  step: { name: string; n: number; queue: string },
  { state, error }: Omit<EndedStep, 'n'>,
): CallError {
  const job = `step ${quote(step.name)}: job ${step.n} of queue ${quote(step.queue)}`
  if (state === 'dead') return new FinalStepError('job_dead', `${job} is dead: ${error ?? 'its last lease ran out'}`)
  if (state === 'dropped') return new FinalStepError('job_dropped', `${job} was dropped`)
  if (state === 'erased') return new FinalStepError('expired', `${job} has no result: that was erased, or has expired`)
  return new CallError('unauthorised', `${job} has ended, but the key lacks --read for its queue`, false, 'no_right')
}
