/**
 * `job.step`: a job of another queue whose `dedupe` follows from its parent and its name. So the parent's next attempt
 * finds the same job, and gets its stored result. The servers know nothing of steps.
 */
import { createHash } from 'node:crypto'
import type { Data } from '../../protocol/envelope.ts'
import { quote } from '../../protocol/errors.ts'
import { LIMITS } from '../../protocol/limits.ts'
import { CallError } from '../error.ts'
import type { Requests } from '../requests.ts'
import { checkOptions, JOB_OPTIONS, jobFieldsOf } from './options.ts'
import { insist } from './polling.ts'
import { resultOf } from './result.ts'
import type { Job, StepOptions } from './types.ts'

export type Step = { name: string; queue: string; payload: unknown; options: StepOptions; signal: AbortSignal }

const STEP_OPTIONS = JOB_OPTIONS.filter((option) => option !== 'dedupe')

/** A client may use an id again after a million events, so the parent is named by its number and its queue. */
function dedupeOf(parent: number, queue: string, name: string): string {
  const whole = `${parent}/${encodeURIComponent(queue.normalize())}/${name}`
  return whole.length <= LIMITS.keyLength ? whole : `${parent}#${createHash('sha256').update(whole).digest('hex')}`
}

/** @param ownQueue that of the parent */
export async function runStep(
  call: Requests['call'],
  ownQueue: string,
  parent: Pick<Job, 'n' | 'channel'>,
  step: Step,
): Promise<unknown> {
  const { name, queue, payload, options, signal } = step
  if (typeof name !== 'string' || typeof queue !== 'string')
    throw new TypeError("step needs a name and a queue, as in job.step('resize', client.queue('photos'), payload)")
  if ([ownQueue, parent.channel].some((own) => own.normalize() === queue.normalize()))
    throw new TypeError(`step ${quote(name)} needs another queue: parents that wait could take all places of their own`)
  checkOptions(options, STEP_OPTIONS)
  const job: Data = {
    ...jobFieldsOf({ ...options, dedupe: dedupeOf(parent.n, ownQueue, name) }),
    payload: payload ?? null,
  }
  const { n } = await insist(call, 'enqueue', { channel: queue, jobs: [job] }, { signal })
  if (n === 0) throw new CallError('expired', `the cluster has just forgotten step ${quote(name)}`, false)
  return resultOf(call, queue, n as number, { signal })
}
