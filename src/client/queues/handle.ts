/** `client.queue(name)`: one declaration that types the sender, the worker and the result. It only makes calls. */
import { capture } from '../../protocol/capture.ts'
import type { Data } from '../../protocol/envelope.ts'
import { quote } from '../../protocol/errors.ts'
import { LIMITS } from '../../protocol/limits.ts'
import { encodeExactly } from '../../protocol/msgpack/codec.ts'
import { CallError } from '../error.ts'
import type { Client } from '../types.ts'
import { checkOptions, JOB_OPTIONS, jobFieldsOf } from './options.ts'
import type { AddedJob, Handler, NewJob, Queue, QueueSettings, ResultOptions, WorkOptions } from './types.ts'

/** The protocol's name for each setting. */
const SETTINGS: Readonly<Record<keyof QueueSettings, string>> = {
  attempts: 'attempts',
  backoffMs: 'backoff_ms',
  concurrency: 'concurrency',
  from: 'from',
  keepMs: 'keep_ms',
  leaseMs: 'lease_ms',
  limit: 'limit',
  paused: 'paused',
  rate: 'rate',
  serial: 'serial',
  timeoutMs: 'timeout_ms',
}

/** The limit is for JSON, which is longer than MessagePack. A part that is refused all the same is halved. */
const PART_BYTES = 0.6 * LIMITS.chainBytes
/** What a job's line has besides its fields. */
const LINE_BYTES = 200

const WORK_OPTIONS: readonly (keyof WorkOptions)[] = ['concurrency', 'name', 'signal', 'onError']

type Calls = Pick<Client, 'call' | 'work' | 'result'>

export function createQueue<Payload, Result>(client: Calls, name: string, more?: unknown): Queue<Payload, Result> {
  if (typeof name !== 'string') throw new TypeError(`queue needs a name, as in queue('emails'), got ${quote(name)}`)
  // `names.map(client.queue)` passes an index.
  if (typeof more === 'object' && more !== null)
    throw new TypeError("queue takes only a name; give settings to the queue's set()")
  const result = async (n: number, options: ResultOptions = {}): Promise<Result> => {
    checkOptions(options, ['signal'])
    return client.result<Result>(name, n, options)
  }
  const call = (service: string, data: Data): Promise<Data> => client.call(service, data)
  const jobOf = (n: number, existed: boolean): AddedJob<Result> => ({
    n,
    existed,
    result: (options) => result(n, options),
  })
  const addPart = async (jobs: readonly Data[], added: AddedJob<Result>[]): Promise<void> => {
    try {
      const { ns, existed } = (await call('enqueue', { channel: name, jobs })) as { ns: number[]; existed: number[] }
      const older = new Set(existed)
      added.push(...ns.map((n, index) => jobOf(n, older.has(index))))
    } catch (error) {
      if (!(error instanceof CallError && error.reason === 'lines_too_large') || jobs.length === 1) throw error
      await addPart(jobs.slice(0, jobs.length >> 1), added)
      await addPart(jobs.slice(jobs.length >> 1), added)
    }
  }
  const addMany = async (jobs: readonly NewJob<Payload>[]): Promise<AddedJob<Result>[]> => {
    const added: AddedJob<Result>[] = []
    try {
      for (const part of partsOf(jobs.map(fieldsOfNew))) await addPart(part, added)
    } catch (error) {
      if (added.length === 0 || !(error instanceof CallError)) throw error
      const description = `the first ${added.length} jobs were added; among the next ones: ${error.description}`
      throw Object.assign(new CallError(error.code, description, error.retriable, error.reason), { added })
    }
    return added
  }
  return {
    name,
    async set(settings = {}) {
      await call('queue.set', { queue: name, ...fieldsOfSettings(settings) })
    },
    async add(payload, options = {}) {
      checkOptions(options, JOB_OPTIONS)
      // Only the form for many jobs says which job has the name.
      if (options.dedupe != null) return (await addMany([{ ...options, payload }]))[0]!
      return jobOf(
        (await call('enqueue', { channel: name, ...jobFieldsOf(options), payload: payload ?? null })).n as number,
        false,
      )
    },
    addMany,
    work(options: WorkOptions | Handler<Payload, Result>, handler?: Handler<Payload, Result>) {
      if (typeof options === 'function' && handler === undefined) return client.work(name, options)
      if (typeof options === 'function') throw new TypeError('the options come first: work(options, handler)')
      checkOptions(options, WORK_OPTIONS)
      return client.work(name, options, handler!)
    },
    result,
    async schedule(schedule, times, payload, options = {}) {
      checkOptions(times, ['cron', 'timezone', 'everyMs'])
      checkOptions(options, ['key', 'priority', 'paused'])
      const { everyMs, ...cron } = times as { everyMs?: number }
      await call('schedule.set', {
        schedule,
        channel: name,
        ...cron,
        every_ms: everyMs,
        ...options,
        payload: payload ?? null,
      })
    },
    async unschedule(schedule) {
      await call('schedule.delete', { schedule, channel: name })
    },
    async purge() {
      await call('queue.purge', { queue: name })
    },
  }
}

function fieldsOfSettings(settings: QueueSettings): Data {
  checkOptions(settings, Object.keys(SETTINGS))
  const fields = Object.entries(settings).map(([setting, value]) => [SETTINGS[setting as keyof QueueSettings], value])
  if (settings.rate == null) return Object.fromEntries(fields)
  checkOptions(settings.rate, ['max', 'perMs'])
  return { ...Object.fromEntries(fields), rate: { max: settings.rate.max, per_ms: settings.rate.perMs } }
}

/** It copies the job now, so that nothing is sent if any job has no form in MessagePack. */
function fieldsOfNew(job: NewJob<unknown>, index: number): Data {
  checkOptions(job, ['payload', ...JOB_OPTIONS])
  return capture({ ...jobFieldsOf(job), payload: job.payload ?? null }, `jobs.${index}`) as Data
}

function partsOf(jobs: readonly Data[]): Data[][] {
  const parts: Data[][] = []
  let bytes = Number.POSITIVE_INFINITY
  for (const job of jobs) {
    const size = LINE_BYTES + encodeExactly(job).length
    if (bytes + size > PART_BYTES || parts.at(-1)!.length === LIMITS.leaseJobs) {
      parts.push([])
      bytes = 0
    }
    parts.at(-1)!.push(job)
    bytes += size
  }
  return parts
}
