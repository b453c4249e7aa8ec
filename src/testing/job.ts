/** A job for a unit test of a handler, which needs no cluster. */
import type { Job, StepOptions } from '../client/queues/types.ts'

export type JobFields = Partial<Omit<Job, 'payload' | 'step'>> & {
  /** Stands in for the workers of all steps: what it returns or throws is the step's outcome. */
  step?: (name: string, queue: { readonly name: string }, payload: unknown, options?: StepOptions) => unknown
}

/**
 * Makes a job in its first attempt. Its follow-ups and its progress go nowhere, and its steps are rejected.
 * @param fields replace the defaults, as in `{ attempt: 3, send: mock.fn() }`
 */
export function makeJob<Payload>(payload: Payload, fields: JobFields = {}): Job<Payload> {
  const { n = 1, send = (): void => {}, step = refuseStep } = fields
  return {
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
    step: async (...given) => step(...given) as never,
    progress: fields.progress ?? (() => {}),
  }
}

function refuseStep(name: string): never {
  throw new TypeError(`the step ${JSON.stringify(name)} needs a result, as in makeJob(payload, { step: () => result })`)
}
