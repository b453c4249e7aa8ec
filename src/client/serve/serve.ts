/**
 * `client.serve`: an RPC worker. It asks every broker for as many calls as it can run. With several brokers it may
 * so get more than that, and these wait here for their turn.
 */
import { onAbort, pause } from '../../platform/base/waiting.ts'
import type { Credentials } from '../../platform/keys/pair.ts'
import { createThrottledWarn } from '../../platform/logger/throttled-warnings.ts'
import { capturePlain, captureReply } from '../../protocol/capture.ts'
import type { Data } from '../../protocol/envelope.ts'
import { quote } from '../../protocol/errors.ts'
import type { Clock } from '../../protocol/lamport.ts'
import { decodeLongIntegers } from '../../protocol/msgpack/integers.ts'
import { hasLongNumber } from '../../protocol/msgpack/json-input.ts'
import { asValue } from '../../protocol/msgpack/payload-values.ts'
import { toPayload } from '../../protocol/msgpack/to-json.ts'
import { Payload } from '../../protocol/payload/payload.ts'
import { memberAt, valueAt } from '../../protocol/payload/text.ts'
import { isServedName, SERVED_LIMITS, SERVED_NAME_FORM, type WorkerError } from '../../protocol/served.ts'
import { firstLine } from '../../protocol/service.ts'
import { LONGEST_TIMER_MS } from '../calls/waits.ts'
import type { RunningHandler, RunningHandlers } from '../closing/handlers.ts'
import { CLOSING, HandlerRun } from '../closing/run.ts'
import { CallError, errorIn, keyRefused } from '../error.ts'
import { textOf } from '../error-text.ts'
import type { Warn } from '../warnings.ts'
import { openLine, type Reply, type Session } from './line.ts'
import type { ServeHandler, ServeOptions, Serving } from './types.ts'

export type ServeContext = {
  brokers: readonly string[]
  credentials: Credentials | undefined
  clock: Clock
  warn: Warn
  running: RunningHandlers
}

const WAIT_MS = 20_000
/** How long a stop waits for brokers, and for handlers whose callers have gone. */
const UNWANTED_SECONDS = 10
/** The pause after a refusal. */
const PAUSE_MS = 500
/** It is retriable, so a caller that comes back gets another run. */
const ABANDONED = new CallError('unavailable', 'no caller waits for the reply any more', true)

/** @throws {TypeError} if an argument is invalid */
export function startServing(
  { brokers, credentials, clock, warn, running: handlers }: ServeContext,
  name: string,
  options: ServeOptions,
  handler: ServeHandler,
): Serving {
  checkArguments(name, options, handler)
  const { summary, concurrency = 1 } = options
  const schema = capturePlain(options.schema, 'schema')
  // A refusal comes again twice a second.
  const warnThrottled = createThrottledWarn({ warn: (fields, text) => warn(text, fields) })
  const withSlot = createSemaphore(concurrency)
  const stopping = new AbortController()
  /** The sessions whose broker has accepted the worker. */
  const accepted = new Set<Session>()
  const running = new Set<Promise<void>>()
  /** The calls without an outcome, by their tokens. */
  const held = new Map<unknown, { session: Session; isWanted(): boolean; abort(reason: unknown): void }>()
  /** The calls whose handlers have begun, and not ended. */
  const begun = new Set<RunningHandler>()
  let isInterrupted = false
  const unlist = handlers.addWorker(() => [...begun])
  const refusing = new Set<string>()
  let isReady = false
  let settle: { resolve(): void; reject(error: unknown): void }
  const ready = new Promise<void>((resolve, reject) => {
    settle = { resolve, reject }
  })

  /** A worker that has once been accepted goes on trying, because the operator may be changing something. */
  const refused = (error: CallError, broker: string, isFinal: boolean): void => {
    if (isReady || !isFinal)
      return warnThrottled(`a broker refused the worker of ${name}`, { broker, why: error.message })
    settle.reject(error)
    void stop(0)
  }

  /** Repeats a request that is refused. @returns null if the session has ended, or the worker stops meanwhile */
  const callUntilAnswered = async (session: Session, broker: string, data: Data): Promise<Reply | null> => {
    for (;;) {
      const reply = await session.ask({ name, watch: true, ...data })
      const error = reply === null ? null : errorIn(reply.data)
      if (error === null) return reply
      refused(error, broker, !error.retriable)
      await pause(PAUSE_MS, stopping.signal)
      if (stopping.signal.aborted) return null
    }
  }

  /** @returns the fields of the next `serve` that answer the call */
  const run = async ({ data, body }: Reply, session: Session): Promise<Data> => {
    // Node makes the signal only when it is asked for, which most handlers never do.
    const ending = new AbortController()
    let isAborted = false
    const abort = (reason: unknown): void => {
      isAborted = true
      ending.abort(reason)
    }
    const call = {
      id: data.id as string | undefined,
      get signal() {
        return ending.signal
      },
      get json() {
        return requestJson(body, data)
      },
    }
    const entry = { session, isWanted: () => !isAborted, abort }
    held.set(data.call, entry)
    const handlerRun = new HandlerRun()
    const own: RunningHandler = {
      handlerRun,
      interrupt() {
        isInterrupted = true
        handlerRun.interrupt(ending)
      },
    }
    try {
      const reply = await withSlot(() => {
        if (session.signal.aborted) abort(session.signal.reason)
        if (isAborted) throw ending.signal.reason
        if (isInterrupted) throw CLOSING
        begun.add(own)
        return replyOf(handlerRun.start(() => handler(requestOf(body, data), call)))
      })
      if (handlerRun.isCutShort) throw CLOSING
      return { call: data.call, reply }
    } catch (error) {
      if (handlerRun.isCutShort || error === CLOSING) return { call: data.call, error: errorOf(CLOSING) }
      if (!isAborted) warn(`the handler of ${name} has failed`, { why: textOf(error) })
      return { call: data.call, error: errorOf(isAborted ? ending.signal.reason : error) }
    } finally {
      handlerRun.end()
      begun.delete(own)
      // After a lost connection, the same call may have come again.
      if (held.get(data.call) === entry) held.delete(data.call)
    }
  }

  /** Runs one call after another. */
  const takeCalls = async (session: Session, broker: string, first: Reply | null): Promise<void> => {
    for (let reply = first; ; ) {
      const outcome = reply?.data.call === undefined ? null : await run(reply, session)
      const isLast = stopping.signal.aborted
      if (isLast && outcome === null) return
      const next = isLast ? { last: true } : { wait_ms: WAIT_MS }
      reply = await callUntilAnswered(session, broker, { ...outcome, ...next }).catch(
        ({ code, description }: CallError) => {
          const error = {
            code: code === 'too_large' ? code : 'internal',
            description: `the reply was not sent: ${description}`,
          }
          warn(`the handler of ${name} has failed`, { why: error.description })
          return callUntilAnswered(session, broker, { call: outcome?.call, error, ...next })
        },
      )
      if (isLast || reply === null) return
    }
  }

  const work = async (session: Session, broker: string): Promise<void> => {
    refusing.delete(broker)
    onAbort(session.signal, () => {
      for (const call of held.values()) if (call.session === session) call.abort(session.signal.reason)
    })
    // Alone, so that the servers record the name once.
    const first = await callUntilAnswered(session, broker, { summary, schema }).catch((error: CallError) => {
      refused(error, broker, true)
      return null
    })
    if (first === null) return
    isReady = true
    settle.resolve()
    accepted.add(session)
    await Promise.all(Array.from({ length: concurrency }, (_, i) => takeCalls(session, broker, i === 0 ? first : null)))
    accepted.delete(session)
  }

  const lines = brokers.map((broker) =>
    openLine(broker, {
      credentials,
      clock,
      onSession(session) {
        if (stopping.signal.aborted) return
        const working: Promise<void> = work(session, broker).finally(() => running.delete(working))
        running.add(working)
      },
      onAbandoned(call) {
        if (held.has(call)) warn(`a call of ${name} takes so long that its caller has given up`)
        held.get(call)?.abort(ABANDONED)
      },
      onAway: (isAway) =>
        warn(`the worker of ${name} ${isAway ? 'has no connection, and keeps trying' : 'is connected'}`, { broker }),
      onRefused: (why) => refused(keyRefused(broker, why), broker, refusing.add(broker).size === brokers.length),
    }),
  )
  // While all brokers are away, nothing else would keep the process alive.
  const alive = setInterval(() => {}, LONGEST_TIMER_MS)

  async function stop(graceMs?: number): Promise<void> {
    if (!stopping.signal.aborted) for (const session of accepted) void session.ask({ name, last: true })
    stopping.abort()
    let timer: NodeJS.Timeout | undefined
    let watch: NodeJS.Timeout | undefined
    let seconds = 0
    const over = new Promise<void>((resolve) => {
      watch = setInterval(() => {
        seconds = [...held.values()].some(({ isWanted }) => isWanted()) ? 0 : seconds + 1
        if (seconds >= UNWANTED_SECONDS && graceMs === undefined) resolve()
      }, 1000)
      timer = setTimeout(resolve, accepted.size === 0 ? 0 : Math.min(graceMs ?? LONGEST_TIMER_MS, LONGEST_TIMER_MS))
    })
    await Promise.race([Promise.all(running), over])
    clearTimeout(timer)
    clearInterval(watch)
    clearInterval(alive)
    unlist()
    for (const line of lines.splice(0)) line.close()
    settle.resolve()
  }
  return { ready, stop }
}

function checkArguments(name: unknown, options: ServeOptions, handler: unknown): void {
  if (!isServedName(name)) throw new TypeError(`name must be ${SERVED_NAME_FORM}; got ${quote(name)}`)
  if (typeof options !== 'object' || options === null || typeof handler !== 'function')
    throw new TypeError("serve needs a name, options and a handler, as in serve('echo', {}, (request) => request)")
  const { concurrency = 1, schema } = options
  if (!Number.isInteger(concurrency) || concurrency < 1 || concurrency > SERVED_LIMITS.callsOfWorker)
    throw new TypeError(`concurrency must be from 1 to ${SERVED_LIMITS.callsOfWorker}, got ${quote(concurrency)}`)
  if (schema != null && typeof schema === 'object' && '_zod' in schema)
    throw new TypeError('schema must be a JSON Schema; z.toJSONSchema(schema) makes one')
}

/** Copies what a handler has returned at once, because the next call may change the same object. */
const replyOf = (returned: unknown): unknown =>
  typeof Object(returned).then === 'function' ? Promise.resolve(returned).then(replyOf) : captureReply(returned)

/** Only a `CallError` chooses its code: that of a system error, such as ENOENT, would mean nothing to a caller. */
const errorOf = (error: unknown): WorkerError =>
  error instanceof CallError
    ? { code: error.code, description: error.description.slice(0, SERVED_LIMITS.errorLength).toWellFormed() }
    : { code: 'internal', description: firstLine(textOf(error)).slice(0, SERVED_LIMITS.errorLength).toWellFormed() }

/** @returns a function that runs at most `most` tasks at a time, in order */
function createSemaphore(most: number): (task: () => unknown) => Promise<unknown> {
  const waiting: (() => void)[] = []
  let busy = 0
  return async (task) => {
    if (++busy > most) await new Promise<void>((resolve) => waiting.push(resolve))
    try {
      return await task()
    } finally {
      busy--
      waiting.shift()?.()
    }
  }
}

/** The request with a bigint for each integer beyond 2^53. Its `timestamp` stays a number, as in a reply. */
function requestOf(body: Buffer, data: Data): Data {
  const rounded = data.request as Data
  if (!hasLongNumber(rounded)) return rounded
  const { request } = (decodeLongIntegers(body, asValue) as { data: { request: Data } }).data
  if (request.timestamp != null) request.timestamp = rounded.timestamp
  return request
}

function requestJson(body: Buffer, data: Data): string {
  const exact = toPayload(body, 0, body.length)
  // It is nested too deeply for a payload.
  if (!(exact instanceof Payload)) return JSON.stringify(data.request)
  return valueAt(exact.text, memberAt(exact.text, memberAt(exact.text, 0, 'data'), 'request'))
}
