/** Starts processes that make load (load-process.ts), and sends them jobs. */
import { fork } from 'node:child_process'
import { once } from 'node:events'
import { join } from 'node:path'
import type { Job, Load, LoadJob } from './load-process.ts'
import type { Outage, OutageJob } from './outage.ts'
import type { System } from './system.ts'

export type Loader = {
  pid: number
  /** Does the part of a load that is not timed. */
  prepare(job: LoadJob): Promise<void>
  load(job: LoadJob): Promise<Load>
  /** Adds subscribers; resolves when their subscriptions are in effect. */
  listen(listeners: number): Promise<void>
  /** The number of messages that all subscribers together have received. */
  heard(): Promise<number>
  /** Makes the process a worker that answers `sum`. */
  serve(): Promise<void>
  /** Deletes the stored publications, if the system can. */
  clear(): Promise<void>
  /** The server that leads, counted from 0; null if none does. */
  findLeader(): Promise<number | null>
  strike(job: OutageJob): Promise<Outage>
  stop(): Promise<void>
}

/** The time limit for each job, in addition to the duration of the load. */
const REPLY_TIMEOUT_MS = 60_000

export async function startLoader(
  { driver, target }: Pick<System, 'driver' | 'target'>,
  bytes: number,
): Promise<Loader> {
  const child = fork(join(import.meta.dirname, 'load-process.js'), [driver, JSON.stringify(target), String(bytes)])
  const ended = new AbortController()
  child.once('exit', () => ended.abort(new Error('a process that makes load ended unexpectedly; see its output above')))
  const answer = async (limitMs = REPLY_TIMEOUT_MS): Promise<unknown> => {
    const signal = AbortSignal.any([ended.signal, AbortSignal.timeout(limitMs)])
    const [message] = await once(child, 'message', { signal }).catch(() => {
      throw ended.signal.aborted ? ended.signal.reason : new Error(`no answer from the load within ${limitMs / 1000} s`)
    })
    const { result, error } = message as { result: unknown; error?: string }
    if (error !== undefined) throw new Error(error)
    return result
  }
  const ask = (job: Job, limitMs?: number): Promise<unknown> => {
    if (ended.signal.aborted) return Promise.reject(ended.signal.reason)
    // If sending fails, the process has ended, which `answer` reports.
    child.send(job, () => {})
    return answer(limitMs)
  }
  const stop = async (): Promise<void> => {
    if (ended.signal.aborted) return
    child.kill('SIGKILL')
    await once(child, 'exit')
  }
  await answer().catch(async (error: unknown) => {
    await stop()
    throw error
  })
  return {
    pid: child.pid!,
    async prepare(job) {
      await ask({ prepare: job })
    },
    load: async (job) => (await ask(job, job.seconds * 1000 + REPLY_TIMEOUT_MS)) as Load,
    async listen(listeners) {
      await ask({ listeners })
    },
    heard: async () => (await ask('heard')) as number,
    async serve() {
      await ask('serve')
    },
    async clear() {
      await ask('clear')
    },
    findLeader: async () => (await ask('leader')) as number | null,
    strike: async (job) => (await ask(job, job.calmMs + job.limitMs + REPLY_TIMEOUT_MS)) as Outage,
    stop,
  }
}
