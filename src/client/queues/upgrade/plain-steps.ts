/** Names the upgrade step to a program that uses steps, sleeps or waits in a plain queue. No type has these members. */
import { currentRun } from '../../closing/run.ts'
import { Attempt, JobError } from '../job.ts'
import { processState } from '../yielding.ts'

export const describeRemoval = (subject: string): string =>
  `${subject} was removed, because only workflows have steps, sleeps and waits: stop the queue's workers, run ` +
  '"compasso queue convert NAME", write client.workflow for client.queue and start for add, and put effects into job.run'

const JOB_METHODS = ['step', 'sleep', 'waitFor']

/**
 * In a handler, the job is dead at once, and the promise stays pending. A `catch` would take an error for the failure
 * of a step, and might refund an order.
 */
function refuse(subject: string, job: Attempt | undefined): Promise<never> {
  if (job === undefined) return Promise.reject(new TypeError(describeRemoval(subject)))
  job.failAtOnce(new JobError(describeRemoval(subject), { final: true }))
  return new Promise(() => {})
}

/** @param holder the prototype of attempts, or a job for a test */
export function refuseJobMethods(holder: object): void {
  for (const method of JOB_METHODS)
    Object.defineProperty(holder, method, {
      get() {
        return () => refuse(`job.${method} of a plain queue`, this instanceof Attempt ? this : undefined)
      },
    })
}
refuseJobMethods(Attempt.prototype)

function callingJob(): Attempt | undefined {
  const running = [...processState.openLeases].flatMap((lease) => lease.running)
  return running.find((job): job is Attempt => job instanceof Attempt && job.handlerRun === currentRun())
}

export const refuseSignal = <Queue>(queue: Queue): Queue =>
  Object.defineProperty(queue, 'signal', { value: () => refuse('signal of a plain queue', callingJob()) })

/** @throws {TypeError} unless these options are off, because only then do they ask for nothing that is gone */
export function refuseOptions(options: unknown, removed: readonly string[] = ['park', 'strictSteps']): void {
  const given = removed.find((option) => Object(options)[option])
  if (given !== undefined) throw new TypeError(describeRemoval(`the option ${given}`))
}

/** @throws {TypeError} if one of them is on */
export function withoutRemovedOptions(options: unknown): unknown {
  refuseOptions(options)
  const { park, strictSteps, ...others } = Object(options)
  return park === undefined && strictSteps === undefined ? options : others
}

/** @throws {TypeError} */
export const refuseJobFields = (fields: object): void => refuseOptions(fields, JOB_METHODS)
