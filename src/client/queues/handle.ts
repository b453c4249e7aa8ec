/**
 * Builds the object that `client.queue(name)` returns, with methods such as `add`, `work`, `get` and `schedule`. The
 * object has no state of its own. Each method checks its options, translates them into the protocol's fields, and calls
 * a service of the cluster or another part of the client. Its type parameters give the sender, the worker and the
 * reader of results the same types.
 */
import type { Data } from '../../protocol/envelope.ts'
import { quote } from '../../protocol/errors.ts'
import { SETTINGS } from '../../protocol/queue-settings.ts'
import { asRefusal } from '../calls/fields.ts'
import type { Requests } from '../calls/requests.ts'
import { CallError } from '../error.ts'
import type { FetchLarge } from '../large/calls.ts'
import type { WorkflowClient } from '../types.ts'
import type { Warn } from '../warnings.ts'
import type { Adding } from './adding.ts'
import { checkIsNotJob, checkOptions, JOB_OPTIONS } from './options.ts'
import { type Added, addPart, type Packed, pack, partsOf } from './parts.ts'
import { readCounts, readJob } from './reading.ts'
import type { Carrier } from './tracing/carrier.ts'
import { isTracing, traceSend } from './tracing/spans.ts'
import type {
  AddedJob,
  DroppedJobs,
  GetOptions,
  JobStatus,
  NewJob,
  QueueSettings,
  ResultOptions,
  SendOptions,
  SetSchedule,
  WorkflowHandler,
  WorkflowQueue,
  WorkOptions,
} from './types.ts'
import { refuseSignal, withoutRemovedOptions } from './upgrade/plain-steps.ts'

/** The protocol's name for each option of `set` and `declare`. */
const FIELD_BY_OPTION = new Map([
  ...SETTINGS.map(({ option, name }) => [option, name] as const),
  ['from', 'from'],
  ['keepMs', 'keep_ms'],
])

const NEW_JOB = ['payload', ...JOB_OPTIONS]
const WORK_OPTIONS: readonly (keyof WorkOptions)[] = [
  'concurrency',
  'ahead',
  'name',
  'signal',
  'onError',
  'onDone',
  'waitForQueue',
]

/** The parts of the client that a queue's methods use. */
export type Calls = Pick<Requests, 'call'> &
  Pick<WorkflowClient, 'work' | 'result'> & { adding: Adding; warn: Warn; fetchLarge: FetchLarge }

export function createQueue<Payload, Result>(
  client: Calls,
  name: string,
  extraArgument?: unknown,
  addOptions = JOB_OPTIONS,
): WorkflowQueue<Payload, Result> {
  if (typeof name !== 'string') throw new TypeError(`queue needs a name, as in queue('emails'), got ${quote(name)}`)
  // A number is tolerated as the second argument, because `names.map(client.queue)` passes an index.
  if (typeof extraArgument === 'object' && extraArgument !== null)
    throw new TypeError("queue takes only a name; give settings to the queue's set()")
  const result = async (n: number, options: ResultOptions = {}): Promise<Result> => {
    checkOptions(options, ['signal'])
    return client.result<Result>(name, n, options)
  }
  const { adding } = client
  // `builtIn` makes a request reach the cluster's own service, even if a user's RPC worker has the same name.
  const call: Calls['call'] = (service, data, options) => client.call(service, data, { ...options, builtIn: true })
  const jobOf = ({ n, existed }: Added): AddedJob<Result> => ({ n, existed, result: (options) => result(n, options) })
  const add = async (payload: Payload, options: SendOptions, trace: Carrier | null): Promise<AddedJob<Result>> => {
    checkOptions(options, addOptions)
    let job: Packed
    try {
      job = pack(payload, options, '', trace)
    } catch (error) {
      throw asRefusal(error)
    }
    return jobOf(await adding.add(name, job))
  }
  /** Adds one part of a list, and appends its jobs to `added`. If the servers find it too large, it is halved. */
  const addHalving = async (jobs: readonly Packed[], added: AddedJob<Result>[]): Promise<void> => {
    try {
      for (const job of await addPart(call, name, jobs)) added.push(jobOf(job))
    } catch (error) {
      if (!(error instanceof CallError && error.reason === 'lines_too_large') || jobs.length === 1) throw error
      await addHalving(jobs.slice(0, jobs.length >> 1), added)
      await addHalving(jobs.slice(jobs.length >> 1), added)
    }
  }
  const addMany = async (jobs: readonly NewJob<Payload>[], trace: Carrier | null): Promise<AddedJob<Result>[]> => {
    const added: AddedJob<Result>[] = []
    // Earlier `add` calls that still wait for their batch are sent first.
    adding.flush()
    try {
      for (const part of partsOf(jobs.map((job, index) => packNew(job, index, trace)))) await addHalving(part, added)
    } catch (error) {
      if (added.length === 0 || !(error instanceof CallError)) throw error
      // The servers' error has an index within the refused part. The caller needs the index within the whole list.
      const why = error.description.replace(/(?<=^jobs\.)\d+/, (index) => String(added.length + Number(index)))
      const description = `the first ${added.length} jobs were added; among the next ones: ${why}`
      throw Object.assign(new CallError(error.code, description, error.retriable, error.reason), { added })
    }
    return added
  }
  const callForJobs = async (service: string, numbers: number | readonly number[]): Promise<Data | null> => {
    const jobs = [numbers].flat()
    for (const job of jobs) checkIsNotJob(job)
    return jobs.length > 0 ? call(service, { queue: name, jobs }) : null
  }
  return refuseSignal<WorkflowQueue<Payload, Result>>({
    name,
    async set(settings = {}) {
      await call('queue.set', { queue: name, ...fieldsOfSettings(settings) })
    },
    async declare(settings = {}) {
      await call('queue.set', { queue: name, ...fieldsOfSettings(settings), replace: true })
    },
    add: (payload, options = {}) =>
      isTracing() ? traceSend(name, undefined, (trace) => add(payload, options, trace)) : add(payload, options, null),
    addMany: (jobs) =>
      isTracing() ? traceSend(name, jobs?.length, (trace) => addMany(jobs, trace)) : addMany(jobs, null),
    work(options: WorkOptions | WorkflowHandler<Payload, Result>, handler?: WorkflowHandler<Payload, Result>) {
      if (typeof options === 'function' && handler === undefined) return client.work(name, options)
      if (typeof options === 'function') throw new TypeError('the options come first: work(options, handler)')
      checkOptions(withoutRemovedOptions(options), WORK_OPTIONS)
      return client.work(name, options, handler!)
    },
    result,
    async schedule(schedule, times, payload, options = {}) {
      checkOptions(times, ['cron', 'timezone', 'everyMs'])
      checkOptions(options, ['key', 'priority', 'overlap', 'paused', 'dedupe', 'dedupeUntil'])
      const { dedupeUntil, ...others } = options
      const { everyMs, ...cron } = times as { everyMs?: number }
      const reply = await call('schedule.set', {
        schedule,
        channel: name,
        ...cron,
        every_ms: everyMs,
        ...others,
        dedupe_until: dedupeUntil,
        payload: payload ?? null,
      })
      const dates = (reply.times as number[]).map((time) => new Date(time))
      if (reply.problem != null)
        client.warn('a schedule is ambiguous, so check its times', {
          schedule,
          times: dates.map((date) => date.toISOString()).join(' '),
          why: (reply.problem as Data).description,
        })
      return { times: dates } as SetSchedule
    },
    async unschedule(schedule) {
      await call('schedule.delete', { schedule, channel: name })
    },
    get: (job: number | { dedupe: string }, options?: GetOptions) =>
      readJob(call, client.fetchLarge, name, job, options) as Promise<JobStatus<Result, Payload> | undefined>,
    counts: () => readCounts(call, name),
    async drop(jobs) {
      const { leased } = (await callForJobs('queue.drop', jobs)) ?? { leased: [] }
      return { leased } as DroppedJobs
    },
    async retry(jobs) {
      await callForJobs('queue.retry', jobs)
    },
    async purge() {
      await call('queue.purge', { queue: name })
    },
  })
}

export function fieldsOfSettings(settings: QueueSettings): Data {
  checkOptions(settings, [...FIELD_BY_OPTION.keys()].sort())
  const fields = Object.entries(settings).map(([option, value]) => [FIELD_BY_OPTION.get(option), value])
  if (settings.rate == null) return Object.fromEntries(fields)
  checkOptions(settings.rate, ['max', 'perMs'])
  return { ...Object.fromEntries(fields), rate: { max: settings.rate.max, per_ms: settings.rate.perMs } }
}

/** Checks and copies one job of `addMany`. All jobs are copied first, so nothing is sent if one cannot be encoded. */
function packNew(job: NewJob<unknown>, index: number, trace: Carrier | null): Packed {
  checkOptions(job, NEW_JOB)
  return pack(job.payload, job, `jobs.${index}.`, trace)
}
