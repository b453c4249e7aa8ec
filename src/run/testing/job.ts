/** A job for a unit test of a handler, which needs no cluster. */
import { setImmediate } from 'node:timers/promises'
import { CallError } from '../../client/error.ts'
import { textOf } from '../../client/error-text.ts'
import { captureValue } from '../../client/large/value.ts'
import type { Job, PostponeOptions, StepOptions, WaitForOptions, WorkflowJob } from '../../client/queues/types.ts'
import { refuseJobFields, refuseJobMethods } from '../../client/queues/upgrade/plain-steps.ts'
import { detailsOf, runFailure } from '../../client/queues/workflows/errors.ts'
import { unstorable } from '../../client/queues/workflows/storable.ts'
import type { FullWorkflowContext, RunContext } from '../../client/queues/workflows/types.ts'
import { InstantOperations } from './operations.ts'

export type JobFields = Partial<Omit<Job, 'payload'>> & {
  /** Sees a postponement, before the job throws `postponed`. */
  postpone?: (ms: number, options?: PostponeOptions) => unknown
}

/**
 * Makes a job in its first attempt. Its follow-ups and its progress go nowhere.
 * @param fields replace the defaults, as in `{ attempt: 3, send: mock.fn() }`
 */
export function makeJob<Payload>(payload: Payload, fields: JobFields = {}): WorkflowJob<Payload> {
  refuseJobFields(fields)
  const { n = 1, send = (): void => {} } = fields
  const job: WorkflowJob<Payload> = {
    n,
    id: fields.id ?? `job-${n}`,
    timestamp: fields.timestamp ?? Date.now(),
    attempt: fields.attempt ?? 1,
    isLast: fields.isLast ?? false,
    lease: fields.lease ?? n + 1,
    channel: fields.channel ?? 'test',
    key: fields.key,
    priority: fields.priority ?? 0,
    meta: fields.meta,
    payload,
    message: fields.message ?? '',
    user: fields.user ?? '',
    signal: fields.signal ?? new AbortController().signal,
    send,
    sendTo: fields.sendTo ?? ((queue, ...rest) => send(queue.name, ...rest)),
    progress: fields.progress ?? (() => {}),
    postpone(...given) {
      fields.postpone?.(...given)
      throw new CallError('postponed', `job ${n} is postponed by ${given[0]} ms`, true)
    },
  }
  refuseJobMethods(job)
  return job
}

export type WorkflowJobFields<Payload = unknown> = Pick<
  JobFields,
  'id' | 'n' | 'timestamp' | 'attempt' | 'key' | 'priority' | 'meta' | 'signal' | 'progress'
> & {
  /** Stands in for the workers of all steps: what it returns or throws is the step's outcome. */
  step?: (name: string, queue: { readonly name: string }, payload: unknown, options?: StepOptions) => unknown
  /** Sees each sleep, which ends when this has. */
  sleep?: (name: string, ms: number) => unknown
  /** Returns the value of each signal, or throws its time-out. */
  waitFor?: (name: string, options?: WaitForOptions) => unknown
  /** Stands in for all runs: what it returns or throws is the run's outcome. `call` calls the run's own function. */
  run?: (name: string, call: () => unknown) => unknown
  /** Sees the next payload. What it returns is what `job.beginAgain` gives, so a handler that returns that ends. */
  beginAgain?: (payload: Payload) => unknown
}

/**
 * Like `makeJob`, for the handler of a workflow. Each run calls its function once, and fails with `run_failed` if that
 * throws. Its sleeps end at once, and without `step`, its steps are rejected. Without `waitFor`, no signal comes: a
 * wait loses its race against a sleep, and is rejected otherwise. After a value that a cluster could not store, all
 * operations are rejected with that mistake.
 */
export function makeWorkflowJob<Payload>(
  payload: Payload,
  fields: WorkflowJobFields<Payload> = {},
): FullWorkflowContext<Payload> {
  const { run = (_, call) => call(), step = refuseStep, sleep, waitFor = missSignal, beginAgain, ...others } = fields
  const { id, n, timestamp, attempt, key, priority, meta, signal, progress } = makeJob(payload, others)
  let runs = 0
  const operations = new InstantOperations()
  const { branches } = operations
  let mistake: Error | null = null
  function checkValue<Value>(subject: string, value: Value): Value {
    try {
      captureValue(value, 'the value')
      return value
    } catch (error) {
      mistake = unstorable(subject, error)
      throw mistake
    }
  }
  const operation =
    <Given extends unknown[]>(work: (stop: AbortSignal, ...given: Given) => Promise<unknown>, isRun = false) =>
    (...given: Given): Promise<never> =>
      mistake === null ? operations.begin((stop) => work(stop, ...given), isRun) : Promise.reject(mistake)
  return {
    id,
    n,
    payload,
    timestamp,
    attempt,
    key,
    priority,
    meta,
    signal,
    progress,
    waitFor: operation(async (_, ...given: Parameters<typeof waitFor>) => (await waitFor(...given)) ?? null),
    step: operation(async (_, ...given: Parameters<typeof step>) => {
      checkValue(`the step ${JSON.stringify(given[0])}`, given[2])
      return step(...given)
    }),
    sleep: operation(async (_, name: string, ms: number) => void (await sleep?.(name, ms))),
    run: operation(async (stop, name: string, fn: (run: RunContext) => unknown) => {
      const context = { id: `${id}-run-${++runs}`, attempt: 1, signal: AbortSignal.any([signal, stop]) }
      let value: unknown
      try {
        value = await run(name, () => fn(context))
      } catch (error) {
        throw runFailure(name, textOf(error), detailsOf(error))
      }
      return checkValue(`the value of the run ${JSON.stringify(name)}`, value)
    }, true),
    race: (...functions) => branches.start('race', functions) as never,
    all: (...functions) => branches.start('all', functions) as never,
    shield: (fn) => branches.start('shield', [fn]) as never,
    beginAgain: operation(async (_, next: Payload) => {
      checkValue('the payload of beginAgain', next)
      return beginAgain?.(next)
    }),
  }
}

async function missSignal(name: string): Promise<never> {
  await setImmediate()
  throw new TypeError(
    `the signal ${JSON.stringify(name)} needs a value, as in makeWorkflowJob(payload, { waitFor: () => value })`,
  )
}

function refuseStep(name: string): never {
  throw new TypeError(
    `the step ${JSON.stringify(name)} needs a result, as in makeWorkflowJob(payload, { step: () => result })`,
  )
}
