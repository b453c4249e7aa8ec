/**
 * A worker: it takes jobs whenever it has room, and stops in an orderly way. lease.ts runs them.
 *
 * It asks only for jobs that it can start at once, so none waits here while another worker is idle. A handler's place
 * is free when it ends, so the next take travels together with the finish. But the worker holds fewer than twice
 * `concurrency` jobs, which makes exactly one with a concurrency of 1.
 */
import { hostname } from 'node:os'
import { onAbort, pause } from '../../platform/base/waiting.ts'
import type { Complain } from '../../platform/logger/complaints.ts'
import { quote } from '../../protocol/errors.ts'
import { LIMITS } from '../../protocol/limits.ts'
import { CallError } from '../error.ts'
import type { Requests } from '../requests.ts'
import { LONGEST_TIMER_MS } from '../waits.ts'
import { textOf } from './job.ts'
import { type Holder, Lease, type Taken } from './lease.ts'
import { insist, isEarly, pauseAfter } from './polling.ts'
import type { Handler, Worker, WorkOptions } from './types.ts'

/** Up to this concurrency, one take asks for all. Above it, for half, so that the next can be under way meanwhile. */
const WHOLE_TAKE = 100
/** How long a stopping worker waits for the cluster after its last handler has ended, and after its grace. */
const LAST_OUTCOMES_MS = 15_000
const LAST_RELEASES_MS = 1000
const STOPPED = new CallError('timeout', 'the worker has stopped waiting', true)

export type WorkerContext = { call: Requests['call']; complain: Complain; onEnd(): void }

/** @throws {TypeError} if an argument is invalid */
export function startWorker(context: WorkerContext, queue: string, options: WorkOptions, handler: Handler): Worker {
  checkArguments(queue, options, handler)
  const { call, complain } = context
  const { concurrency = 1, name = defaultName(), onError } = options
  const most = Math.min(LIMITS.leaseJobs, Math.max(Math.min(concurrency, WHOLE_TAKE), Math.ceil(concurrency / 2)))
  const leases = new Set<Lease>()
  const stopping = new AbortController()
  const givenUp = new AbortController()
  const timers: NodeJS.Timeout[] = []
  /** The sum of `max` in the takes under way. */
  let asked = 0
  /** Whether the last take got all that it asked for. Only then is a second one worth sending. */
  let hasBacklog = false
  let early = 0
  let isScheduled = false
  let isLingering = false
  let failure: { error: unknown } | null = null
  let end = (): void => {}
  const ended = new Promise<void>((resolve) => {
    end = resolve
  })

  const holder: Holder = {
    handler,
    ask: (service, fields, signal) => insist(call, service, { queue, ...fields }, { signal }),
    givenUp: givenUp.signal,
    onError(error, job) {
      try {
        if (onError !== undefined) return onError(error, job)
        complain('an attempt at a job has failed', { queue, n: job.n, attempt: job.attempt, why: textOf(error) })
      } catch (thrown) {
        fail(thrown)
      }
    },
    onChange() {
      if (isScheduled) return
      isScheduled = true
      setImmediate(() => {
        isScheduled = false
        goOn()
      })
    },
  }

  function goOn(): void {
    let busy = 0
    let held = 0
    for (const lease of leases) {
      if (lease.held === 0) leases.delete(lease)
      busy += lease.busy
      held += lease.held
    }
    if (stopping.signal.aborted) return windDown(busy, held)
    for (;;) {
      const max = Math.min(most, concurrency - busy - asked, 2 * concurrency - 1 - held - asked)
      if (max <= 0 || (asked > 0 && !(hasBacklog && max === most))) return
      void take(max)
    }
  }

  async function take(max: number): Promise<void> {
    asked += max
    const sentAt = performance.now()
    try {
      const data = { queue, max, wait_ms: LIMITS.waitMs, worker: name }
      const taken = (await insist(call, 'queue.take', data, {
        signal: givenUp.signal,
        hurry: stopping.signal,
      })) as Taken
      hasBacklog = taken.jobs.length === max && taken.serial !== true
      early = taken.jobs.length === 0 && isEarly(sentAt) ? early + 1 : 0
      if (taken.jobs.length > 0) begin(new Lease(taken, holder))
      else if (pauseAfter(early) > 0) await pause(pauseAfter(early), stopping.signal)
    } catch (error) {
      if (!stopping.signal.aborted) fail(error)
    }
    asked -= max
    holder.onChange()
  }

  function begin(lease: Lease): void {
    leases.add(lease)
    if (stopping.signal.aborted) lease.release()
    else lease.run()
  }

  function fail(error: unknown): void {
    failure ??= { error }
    void stop()
  }

  function stop(graceMs = Number.POSITIVE_INFINITY): Promise<void> {
    if (givenUp.signal.aborted && leases.size === 0) return ended
    stopping.abort()
    for (const lease of leases) lease.release()
    if (graceMs <= LONGEST_TIMER_MS) timers.push(setTimeout(cut, graceMs))
    holder.onChange()
    return ended
  }

  function cut(): void {
    for (const lease of leases) lease.cut(STOPPED)
    giveUpAfter(LAST_RELEASES_MS)
  }

  function giveUpAfter(ms: number): void {
    timers.push(setTimeout(() => givenUp.abort(STOPPED), ms))
  }

  function windDown(busy: number, held: number): void {
    if (held + asked === 0) {
      for (const timer of timers) clearTimeout(timer)
      givenUp.abort(STOPPED)
      forget()
      context.onEnd()
      end()
    } else if (busy === 0 && !isLingering) {
      isLingering = true
      giveUpAfter(LAST_OUTCOMES_MS)
    }
  }

  const forget = onAbort(options.signal, () => void stop())
  holder.onChange()
  const done = ended.then(() => {
    if (failure !== null) throw failure.error
  })
  return { done, stop }
}

function checkArguments(queue: unknown, options: WorkOptions, handler: unknown): void {
  if (typeof queue !== 'string' || typeof options !== 'object' || options === null || typeof handler !== 'function')
    throw new TypeError("work needs a queue, options and a handler, as in work('emails', {}, async (job) => {})")
  const { concurrency = 1 } = options
  if (!Number.isSafeInteger(concurrency) || concurrency < 1)
    throw new TypeError(`concurrency must be a whole number, 1 or more, got ${quote(concurrency)}`)
}

const defaultName = (): string =>
  `${hostname()
    .replace(/[^\w.-]/g, '_')
    .slice(0, 48)}-${process.pid}`
