/**
 * `Attempt` is the `job` object that a worker passes to a handler, for one attempt at one job. Its getters return the
 * functions that types.ts documents. When the attempt is over, the worker calls `done`, `failed`, `released`, `parked`
 * or `postponed`, which return the `Outcome` that is reported to the cluster.
 */

import { types } from 'node:util'
import { recogniseInCopies } from '../../platform/base/copies.ts'
import { capturePlain } from '../../protocol/capture.ts'
import { type Data, isMap } from '../../protocol/envelope.ts'
import { quote } from '../../protocol/errors.ts'
import type { ErrorDetails } from '../../protocol/job-error.ts'
import { SENDER_EXTENSIONS } from '../../protocol/job-fields.ts'
import type { Large } from '../../protocol/large.ts'
import { LIMITS } from '../../protocol/limits.ts'
import { encodeExactly } from '../../protocol/msgpack/codec.ts'
import { HandlerRun } from '../closing/run.ts'
import { CallError } from '../error.ts'
import { textOf } from '../error-text.ts'
import { captureValue } from '../large/value.ts'
import { ignoreRejections } from './ignore-rejections.ts'
import { captureProgress } from './lease/progress.ts'
import { checkOptions, JOB_OPTIONS, jobFieldsOf, postponementOf } from './options.ts'
import { withStack } from './stacks.ts'
import type { Span } from './tracing/api.ts'
import { addTrace, type Carrier } from './tracing/carrier.ts'
import { carrierWithin, endSpan, isTracing, runInSpan, type SpanOutcome, startAttemptSpan } from './tracing/spans.ts'
import type { Job, SendOptions, WorkflowHandler, WorkflowJob } from './types.ts'
import { detailsOf, isFinalStepError } from './workflows/errors.ts'

export type JobErrorOptions = {
  /** With true, the job is dead at once: it is not retried, however many attempts it has left. */
  final?: boolean | undefined
  /** The wait before the next attempt, in place of the queue's back-off. */
  delayMs?: number | undefined
  cause?: unknown
}

/** A handler throws this to fail its attempt and to say whether or when the job is retried. */
export class JobError extends Error {
  readonly final: boolean
  readonly delayMs: number | undefined

  constructor(message: string, { final = false, delayMs, cause, ...others }: JobErrorOptions = {}) {
    super(message, cause === undefined ? {} : { cause })
    this.name = 'JobError'
    this.final = final
    // The protocol's spelling `delay_ms` is accepted too, because a TypeError here would hide the handler's error.
    this.delayMs = delayMs ?? (others as { delay_ms?: number }).delay_ms
  }
}
recogniseInCopies(JobError, 'JobError')

/**
 * The handler has succeeded, but its result or a follow-up cannot be stored. The job is dead at once, because another
 * attempt would repeat the work and end in the same way. Two causes may go away, and so allow a retry: a follow-up's
 * channel does not exist yet, or the upload of a large value has expired.
 */
export class Unstorable extends CallError {
  readonly final = this.code !== 'unknown_channel' && this.code !== 'expired'

  constructor(subject: string, why: Error) {
    const code = why instanceof CallError ? why.code : 'bad_request'
    const text = why instanceof CallError ? why.description : why.message
    super(code, `the handler has run, but ${subject} cannot be stored: ${text}`, false)
  }
}

/**
 * A handler throws this to release its job, which returns to the queue without using up an attempt.
 * @internal
 */
export const RELEASE_JOB = new Error('the job is given back')

/**
 * How an attempt has ended. `bytes` estimates how much the outcome adds to a stored `queue.finish` request. `cause` is
 * the number of the recorded failure that a workflow has died of, so that a retry repeats that operation. A workflow
 * has `diverged` if its replay cannot follow its record, and `stays` so until a retry.
 * @internal
 */
export type Outcome = { job: Attempt; bytes: number } & (
  | { kind: 'done'; returned: unknown; result: unknown; send: readonly Data[] }
  | {
      kind: 'failed'
      error: string
      final?: true | undefined
      delayMs?: number | undefined
      cause?: number | undefined
      details?: ErrorDetails
    }
  | { kind: 'released' }
  | { kind: 'parked'; after: number; progress?: unknown }
  | { kind: 'diverged'; error: string; stays: boolean }
  | { kind: 'postponed'; delayMs: number; wholeKey: boolean }
)

type FollowUp = Data & { payload: ReturnType<typeof captureValue> }

/** The estimated size of one job's entry in a `queue.finish`, without its result or error. */
const ENTRY_BYTES = 32
/** The estimated overhead of a follow-up, which the servers store as a line of its own. */
const FOLLOW_UP_BYTES = 256
const NONE: readonly never[] = []

/**
 * The follow-ups of `job.send` that have both a key and a priority. Only a queue with `perKey` accepts that, so after a
 * refusal they are sent again without the priority.
 * @internal
 */
export const withOptionalPriority = new WeakSet<Data>()

/**
 * What an attempt needs from its lease.
 * @internal
 */
export type AttemptHost = {
  /** Reports the progress of job `n`. */
  report(n: number, value: unknown): void
  /** Whether this is the job's last attempt. */
  isLast: boolean
  /** Ends the attempt with this error while its handler still runs. */
  fail(job: Attempt, error: Error): void
}

/**
 * The abort signal, the list of follow-ups and the handler's functions are created only when a handler uses them,
 * because they cost more than the rest of the object.
 * @internal
 */
export class Attempt implements WorkflowJob {
  readonly n: number
  readonly id: string
  readonly attempt: number
  readonly lease: number
  readonly timestamp: number
  readonly channel: string
  readonly key: string | undefined
  readonly priority: number
  readonly meta: Data | undefined
  payload: unknown
  message: string
  readonly user: string
  readonly handlerRun = new HandlerRun()
  /** Whether it is a step that its parent has cancelled, so that an error is no failure. */
  isCancelled = false
  #controller: AbortController | null = null
  /** Set by `abort`. It is not set by `interrupt`, which aborts only the handler's signal. */
  #isAborted = false
  #followUps: FollowUp[] | null = null
  /** Why a follow-up cannot be stored. `done` throws this later, so that the handler first completes its work. */
  #followUpError: Unstorable | null = null
  #hasEnded = false
  /** The newest progress. */
  #progress: unknown
  #holdsProgress = false
  /** Once this is set, the job is postponed whatever the handler does next. `error` is what `postpone` has thrown. */
  #postponement: { delayMs: number; wholeKey: boolean; error: Error } | null = null
  readonly #host: AttemptHost
  /** The OpenTelemetry span, from the start of the handler until the first outcome. Null without tracing. */
  #span: Span | null = null
  readonly #item: Data

  /** @param item one of the jobs in the reply to a take */
  constructor(item: Data, lease: number, host: AttemptHost, id: unknown = item.step_id ?? item.id) {
    this.#host = host
    this.#item = item
    this.n = item.n as number
    this.id = id as string
    this.attempt = item.attempt as number
    this.lease = lease
    this.timestamp = item.timestamp as number
    this.channel = item.channel as string
    this.key = item.key as string | undefined
    this.priority = (item.priority as number | undefined) ?? 0
    this.meta = item.meta as Data | undefined
    this.payload = item.payload
    this.message = item.message as string
    this.user = item.user as string
  }

  get isLast(): boolean {
    return this.#host.isLast
  }

  /** The reference to a large payload, until that payload has been fetched. */
  get unfetched(): Large | undefined {
    return this.payload === undefined ? (this.#item.large as Large | undefined) : undefined
  }

  /** If this job is a step of a workflow: the number of the job that has added it. */
  get parent(): number | undefined {
    return this.#item.parent as number | undefined
  }

  get signal(): AbortSignal {
    this.#controller ??= new AbortController()
    return this.#controller.signal
  }

  /** Unlike `sendTo`, this ignores options that it cannot use, because programs pass objects with further fields. */
  get send(): Job['send'] {
    return (channel, payload, options) =>
      this.#addFollowUp(() => {
        const followUp = followUpOf(channel, payload, usableOptions(options ?? {}))
        if (followUp.key != null && followUp.priority !== undefined) withOptionalPriority.add(followUp)
        return followUp
      })
  }

  get sendTo(): Job['sendTo'] {
    return (queue, payload, options = {}) =>
      this.#addFollowUp(() => {
        checkOptions(options, JOB_OPTIONS)
        return followUpOf(queue.name, payload, options)
      })
  }

  #addFollowUp(makeFollowUp: () => FollowUp): void {
    if (this.#hasEnded) throw new TypeError(`job ${this.n} cannot send anything after its handler has ended`)
    this.#followUps ??= []
    try {
      const followUp = makeFollowUp()
      const trace = this.trace
      if (trace !== null) addTrace(followUp, trace)
      this.#followUps.push(followUp)
    } catch (error) {
      this.#followUpError ??= new Unstorable('a follow-up', error as Error)
    }
  }

  get postpone(): WorkflowJob['postpone'] {
    return (ms, options = {}) => {
      const { delayMs, wholeKey } = postponementOf(ms, options)
      if (this.#hasEnded && !this.#isAborted && this.#postponement === null)
        throw new TypeError(`job ${this.n} cannot be postponed after its handler has ended`)
      const error = new CallError('postponed', `job ${this.n} is postponed by ${delayMs} ms`, true)
      this.#postponement ??= { delayMs, wholeKey: wholeKey && this.key != null, error }
      ignoreRejections(this.handlerRun)
      throw this.#postponement.error
    }
  }

  /** What `postpone` has thrown, if it was called. */
  get postponedWith(): Error | undefined {
    return this.#postponement?.error
  }

  get progress(): Job['progress'] {
    return (value) => {
      if (this.#hasEnded) return
      this.#progress = captureProgress(value)
      if (!this.#holdsProgress) this.#host.report(this.n, this.#progress)
    }
  }

  /** A replay reports old progress again, so none is sent until `releaseProgress`. */
  holdProgress(): void {
    this.#holdsProgress = true
  }

  /** Forgets the held progress, because the cluster may have a newer value that a replay does not report. */
  forgetHeldProgress(): void {
    if (this.#holdsProgress) this.#progress = undefined
  }

  releaseProgress(): void {
    if (this.#holdsProgress && this.#progress !== undefined && !this.#hasEnded)
      this.#host.report(this.n, this.#progress)
    this.#holdsProgress = false
  }

  callHandler(queue: string, handler: WorkflowHandler): unknown {
    if (isTracing()) this.#span = startAttemptSpan(queue, this)
    const start = (): unknown => this.handlerRun.start(() => handler(this))
    return this.#span === null ? start() : runInSpan(this.#span, start)
  }

  /** The trace for its steps and follow-ups. */
  protected get trace(): Carrier | null {
    return this.#span === null ? null : carrierWithin(this.#span)
  }

  #endSpan(outcome?: SpanOutcome): void {
    if (this.#span !== null) endSpan(this.#span, outcome)
    this.#span = null
  }

  /** Asks the handler to end, because the client is closing. The lease goes on. */
  interrupt(): void {
    this.#controller ??= new AbortController()
    this.handlerRun.interrupt(this.#controller)
  }

  /** Aborts the handler's signal. */
  abort(reason: unknown): void {
    this.#isAborted = true
    this.#controller ??= new AbortController()
    this.#controller.abort(reason)
  }

  /** Whatever the handler still does is ignored. */
  failAtOnce(error: Error): void {
    this.#host.fail(this, error)
    this.abort(error)
  }

  /** @throws {Unstorable} if the result or a follow-up cannot be encoded */
  done(returned: unknown): Outcome {
    this.#hasEnded = true
    if (this.#followUpError !== null) throw this.#followUpError
    const send: readonly FollowUp[] = this.#followUps ?? NONE
    try {
      const result = captureValue(returned, 'result')
      let bytes = ENTRY_BYTES + (result?.length ?? 0)
      for (const { payload, ...fields } of send)
        bytes += FOLLOW_UP_BYTES + encodeExactly(fields).length + (payload?.length ?? 0)
      this.#endSpan()
      return { job: this, bytes, kind: 'done', returned, result, send }
    } catch (error) {
      throw new Unstorable('its result', error as Error)
    }
  }

  failed(thrown: unknown): Outcome {
    this.#hasEnded = true
    // A postponement overrides any error.
    if (this.#postponement !== null) return this.released()
    this.#endSpan({ error: thrown })
    const failure = failureOf(thrown)
    const bytes = ENTRY_BYTES + Buffer.byteLength(failure.error)
    if (this.#item.step_id === undefined) return { job: this, bytes, kind: 'failed', ...failure }
    return { job: this, bytes: bytes + LIMITS.progress.bytes, kind: 'failed', ...failure, details: detailsOf(thrown) }
  }

  diverged(error: string, stays: boolean): Outcome {
    this.#endSpan({ error })
    return { job: this, bytes: ENTRY_BYTES + Buffer.byteLength(error), kind: 'diverged', error, stays }
  }

  /** @param after how many of the job's steps and waits the attempt knows to have ended */
  parked(after: number): Outcome {
    this.#endSpan('parked')
    if (this.#progress === undefined) return { job: this, bytes: 2 * ENTRY_BYTES, kind: 'parked', after }
    const bytes = 2 * ENTRY_BYTES + Buffer.byteLength(JSON.stringify(this.#progress))
    return { job: this, bytes, kind: 'parked', after, progress: this.#progress }
  }

  postponed(delayMs: number, wholeKey = false): Outcome {
    this.#endSpan('postponed')
    return { job: this, bytes: 2 * ENTRY_BYTES, kind: 'postponed', delayMs, wholeKey }
  }

  released(): Outcome {
    if (this.#postponement !== null) return this.postponed(this.#postponement.delayMs, this.#postponement.wholeKey)
    this.#endSpan()
    return { job: this, bytes: ENTRY_BYTES, kind: 'released' }
  }
}

/**
 * What the cluster is told of an error of a handler, or of the function of a workflow's run.
 * @internal
 */
export function failureOf(thrown: unknown): { error: string; final?: true | undefined; delayMs?: number | undefined } {
  const text = thrown instanceof Unstorable ? textOf(thrown.description) : textOf(thrown)
  // No stack is sent for a `JobError`, which is thrown on purpose, or for a `CallError`, whose stack shows only this
  // library.
  const stackSource = thrown instanceof JobError ? thrown.cause : thrown
  const error = withStack(text, stackSource instanceof CallError ? null : stackSource)
  if (thrown instanceof Unstorable) return { error, final: thrown.final || undefined }
  // Another attempt would get the same error from its step or wait, so the job is dead at once.
  if (isFinalStepError(thrown)) return { error, final: true }
  if (!(thrown instanceof JobError)) return { error }
  // An invalid delay is corrected or left out, because a refusal of the request would lose the job's error.
  const requestedMs = Math.ceil(Number(thrown.delayMs ?? Number.NaN))
  const delayMs = Number.isNaN(requestedMs) ? undefined : Math.min(Math.max(requestedMs, 0), LIMITS.delayMs)
  return { error, final: thrown.final ? true : undefined, delayMs }
}

const followUpOf = (channel: string, payload: unknown, options: SendOptions): FollowUp =>
  Object.assign(capturePlain({ channel, ...jobFieldsOf(options) }) as Data, {
    payload: captureValue(payload, 'payload'),
  })

/**
 * Returns the options of `job.send` without those that it ignores.
 * @throws {TypeError} if one looks misspelt
 */
function usableOptions(options: SendOptions): SendOptions {
  if (typeof options !== 'object') throw new TypeError(`its options must be an object, got ${quote(options)}`)
  if (types.isDate(options)) throw new TypeError('its options must be an object with delayMs, due or key, got a Date')
  const isMisspelt = (name: string): boolean => /^(delay|due|dedupe)/i.test(name) && !JOB_OPTIONS.includes(name)
  const unknown = Object.entries(options).find(([name, value]) => isMisspelt(name) && value != null)
  if (unknown !== undefined)
    throw new TypeError(`there is no option ${quote(unknown[0])}; use dedupe, dedupeUntil, delayMs, due or key`)
  const { key, delayMs, due, dedupe, dedupeUntil, priority = 0, meta } = options
  const isPriority = Number.isInteger(priority) && priority >= 0 && priority <= LIMITS.priority
  const usable: Data = {
    key,
    delayMs,
    due,
    dedupe,
    dedupeUntil,
    priority: isPriority ? priority : undefined,
    meta: isMap(meta) ? meta : undefined,
  }
  for (const { field } of SENDER_EXTENSIONS) usable[field] = (options as Data)[field]
  return usable
}
