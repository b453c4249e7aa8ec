/** The errors that a workflow's handler gets. They have only what the record keeps, so each replay gets the same. */
import { capturePlain } from '../../../protocol/capture.ts'
import { quote } from '../../../protocol/errors.ts'
import type { ErrorDetails } from '../../../protocol/job-error.ts'
import { checkJson } from '../../../protocol/json-values.ts'
import { LIMITS } from '../../../protocol/limits.ts'
import { CallError } from '../../error.ts'
import type { RunFailure } from './types.ts'

/** The depth to which the causes of an error are followed, because they may form a cycle. */
const MAX_CAUSE_DEPTH = 8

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

export class Cancelled extends FinalStepError {
  constructor(description: string) {
    super('cancelled', description)
  }
}

/** A run or step has failed for good. */
export class WorkFailure extends FinalStepError implements RunFailure {
  readonly originalName: string | undefined
  readonly originalCode: string | undefined
  readonly data: unknown

  constructor(code: 'run_failed' | 'job_dead', description: string, details: ErrorDetails = {}) {
    super(code, description)
    this.originalName = details.name
    this.originalCode = details.code
    this.data = details.data
  }
}

export const runFailure = (name: string, text: string, details?: ErrorDetails): WorkFailure =>
  new WorkFailure('run_failed', `run ${quote(name)} has failed: ${text}`, details)

/** Leaves out what the servers could not store. Never throws. */
export function detailsOf(thrown: unknown): ErrorDetails {
  // A workflow that passes on the failure of its own run or step passes on these too.
  if (thrown instanceof WorkFailure)
    return detailsOf({ name: thrown.originalName, code: thrown.originalCode, data: thrown.data })
  const details: ErrorDetails = {}
  try {
    for (const field of ['name', 'code'] as const) {
      const value = (thrown as Record<string, unknown>)[field]
      const text = typeof value === 'number' ? String(value) : value
      if (typeof text === 'string' && /^[ -~]{1,64}$/.test(text)) details[field] = text
    }
    const data = capturePlain((thrown as { data?: unknown }).data, 'data')
    const isStorable = data !== undefined && checkJson('data', { ...details, data }, LIMITS.progress) === null
    return isStorable ? { ...details, data } : details
  } catch {
    return details
  }
}

/** The lowest number that `endOf` gives for an error or any of its causes. */
export function lowestBehind(
  thrown: unknown,
  endOf: (error: unknown) => number | undefined,
  depth = 0,
): number | undefined {
  if (depth === MAX_CAUSE_DEPTH || thrown == null) return undefined
  try {
    const end = endOf(thrown)
    if (end !== undefined) return end
    const causes: unknown[] = thrown instanceof AggregateError ? thrown.errors : [(thrown as Error).cause]
    const ends = causes.flatMap((cause) => lowestBehind(cause, endOf, depth + 1) ?? [])
    return ends.length > 0 ? Math.min(...ends) : undefined
  } catch {
    // A getter or a proxy has thrown.
    return undefined
  }
}
