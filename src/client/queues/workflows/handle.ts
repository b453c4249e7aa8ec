/**
 * Builds the object that `client.workflow(name)` returns. A workflow is a job of a queue of a special kind, and its id
 * is the job's `dedupe` name, so most methods only translate for those of a plain queue.
 */
import { pause } from '../../../platform/base/waiting.ts'
import type { Data } from '../../../protocol/envelope.ts'
import { quote } from '../../../protocol/errors.ts'
import { currentRun } from '../../closing/run.ts'
import { CallError } from '../../error.ts'
import { type Calls, createQueue, fieldsOfSettings } from '../handle.ts'
import { checkOptions, STEP_OPTIONS } from '../options.ts'
import { callUntilAnswered } from '../polling.ts'
import type { Handler, ResultOptions } from '../types.ts'
import { listWorkflows } from './list.ts'
import type { FullWorkflow, RetryOptions, WorkflowFunction, WorkflowWorkOptions } from './types.ts'

const WORK_OPTIONS: readonly (keyof WorkflowWorkOptions)[] = [
  'concurrency',
  'name',
  'signal',
  'onError',
  'onDone',
  'waitForQueue',
]
/** How long `skipWait` waits for the workflow by default, and how often it asks meanwhile. */
const SKIP = { limitMs: 10_000, pauseMs: 20 }
const NEVER = new AbortController().signal
/** Where an error of a result names its job. The job's own last error may name others. */
const JOB_IN_ERROR = /^job \d+(?= of queue )|(?<=" has no )job \d+/

export function createWorkflow<Payload, Result>(
  client: Calls,
  name: string,
  extraArgument?: unknown,
): FullWorkflow<Payload, Result> {
  if (typeof name !== 'string')
    throw new TypeError(`workflow needs a name, as in workflow('orders'), got ${quote(name)}`)
  if (typeof extraArgument === 'function' || (typeof extraArgument === 'object' && extraArgument !== null))
    throw new TypeError('workflow takes only a name; give settings to its set(), and the handler to its work()')
  const queue = createQueue<Payload, Result>(client, name, undefined, [...STEP_OPTIONS, 'dedupe'])
  const call = (service: string, fields: Data): Promise<Data> =>
    client.call(service, { queue: name, ...fields }, { builtIn: true })
  const callForIds = async (service: string, given: string | readonly string[]): Promise<Data> => {
    const ids = [given].flat().map(checkedId)
    return ids.length > 0 ? call(service, { ids }) : {}
  }
  const resultOf = (id: string, n: number, options?: ResultOptions): Promise<Result> =>
    queue.result(n, options).catch((error: unknown) => {
      throw error instanceof CallError && error !== options?.signal?.reason ? withId(error, id) : error
    })
  return {
    name,
    async set(settings = {}) {
      await call('queue.set', { ...fieldsOfSettings(settings), workflow: true })
    },
    async declare(settings = {}) {
      await call('queue.set', { ...fieldsOfSettings(settings), workflow: true, replace: true })
    },
    work(first: WorkflowWorkOptions | WorkflowFunction<Payload, Result>, second?: WorkflowFunction<Payload, Result>) {
      if (typeof first === 'function' && second !== undefined)
        throw new TypeError('the options come first: work(options, handler)')
      const [options, handler] = typeof first === 'function' ? [{}, first] : [first, second]
      checkOptions(options, WORK_OPTIONS)
      // With the internal option, the worker passes a `WorkflowContext` to the handler and to the callbacks.
      return client.work(name, { ...(options as object), runsWorkflows: true }, handler as unknown as Handler)
    },
    async start(id, payload, options = {}) {
      checkOptions(options, STEP_OPTIONS)
      const { n, existed } = await queue.add(payload, { ...options, dedupe: checkedId(id) })
      return { id, n, existed, result: (options) => resultOf(id, n, options) }
    },
    async signal(id, signal, value, options = {}) {
      checkOptions(options, ['dedupe'])
      const reply = await call('queue:signal', { id: checkedId(id), name: signal, value, dedupe: options.dedupe })
      return { taken: reply.taken === true, duplicate: reply.duplicate === true }
    },
    get: async (id, options = {}) => queue.get({ dedupe: checkedId(id) }, options),
    async result(id, options = {}) {
      checkOptions(options, ['signal'])
      const fields = { queue: name, dedupe: checkedId(id) }
      const find = (signal = NEVER): Promise<Data> =>
        callUntilAnswered(client.call, 'queue.job', fields, { signal, builtIn: true, keepsLarge: true })
      const { n } = await (currentRun()?.wait(options.signal, find) ?? find(options.signal))
      return resultOf(id, n as number, options)
    },
    async retry(ids: string | readonly string[], options: RetryOptions = {}) {
      // A number is tolerated, because `ids.map(orders.retry)` passes an index.
      if (typeof options !== 'number') checkOptions(options, ['from', 'force'])
      const { from, force } = options
      if (from === undefined) await callForIds('queue.retry', ids)
      else await call('workflow:rewind', { id: checkedId(ids), from, force })
    },
    async cancel(id) {
      await call('workflow:cancel', { id: checkedId(id) })
    },
    list: (options = {}) => listWorkflows(call, options),
    async schedule(schedule, times, payload, options = {}) {
      checkOptions(options, ['key', 'priority', 'overlap', 'paused'])
      return queue.schedule(schedule, times, payload, options)
    },
    unschedule: queue.unschedule,
    async drop(ids) {
      const { leased = [] } = await callForIds('queue.drop', ids)
      return { leased: leased as number[] }
    },
    counts: queue.counts,
    async skipWait(id, waitName, options: ResultOptions = {}) {
      checkOptions(options, ['signal'])
      const { signal } = options
      const until = performance.now() + SKIP.limitMs
      for (; ; await pause(SKIP.pauseMs, signal ?? NEVER)) {
        signal?.throwIfAborted()
        try {
          return void (await call('workflow:skip', { id: checkedId(id), name: waitName }))
        } catch (error) {
          const isEarly = error instanceof CallError && error.reason === 'not_waiting'
          if (!isEarly || (signal === undefined && performance.now() > until)) throw error
        }
      }
    },
  }
}

/** The error of a job's result, with the workflow's id in place of the job's number. */
function withId(error: CallError, id: string): CallError {
  const description = error.description.replace(JOB_IN_ERROR, () => `workflow ${quote(id)}`)
  return description === error.description
    ? error
    : new CallError(error.code, description, error.retriable, error.reason)
}

/** The number as a text would be taken for an id, and a converted job without a `dedupe` has none. */
const BY_NUMBER =
  "; for a job's number, use client.queue, or client.call('queue:signal', { queue, n, name, value }) to signal it"

/** @throws {TypeError} because a missing id would otherwise start a workflow that nobody can find */
function checkedId(id: unknown): string {
  if (typeof id === 'string' && id !== '') return id
  const advice = typeof id === 'number' ? BY_NUMBER : ''
  throw new TypeError(`a workflow's id must be a text that is not empty, such as 'order 17', got ${quote(id)}${advice}`)
}
