/**
 * Implements `client.serve`, which makes the program an *RPC worker*: it offers a service by name, and the brokers pass
 * it the calls to that service. The worker connects to every broker, registers its name, and then runs `concurrency`
 * loops for each connection. Each loop sends a `serve` request, which delivers the outcome of its previous call and
 * waits for the next one. With several brokers, the worker may thus get more calls than it may run, and those wait here
 * for a free slot.
 *
 * A *session* is one connection to one broker, until it breaks. In a `serve` request, `watch` asks the broker to report
 * a caller that has given up, and `last` says that the worker wants no further call. A closing client *interrupts* slow
 * handlers. A handler that may have noticed is *cut short*, and its caller gets the retriable error `CLOSING`.
 */
import { onAbort, pause } from '../../platform/base/waiting.ts'
import { createThrottledWarn } from '../../platform/logger/throttled-warnings.ts'
import type { ClientCredentials } from '../../platform/net/credentials.ts'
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
  credentials: ClientCredentials | undefined
  clock: Clock
  warn: Warn
  running: RunningHandlers
}

/** How long a `serve` request waits in the broker for a call. */
const WAIT_MS = 20_000
/** A stop without a time limit gives up when no caller has waited for any of the worker's calls for this long. */
const STOP_IDLE_SECONDS = 10
/** The pause after a refusal. */
const PAUSE_MS = 500
/** The reason with which an abandoned call is aborted. It is retriable, so a repeated call runs again. */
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
  // Warnings are throttled, because a refused request is repeated twice a second.
  const warnThrottled = createThrottledWarn({ warn: (fields, text) => warn(text, fields) })
  const withSlot = createSemaphore(concurrency)
  const stopping = new AbortController()
  /** The sessions whose broker has accepted the worker. */
  const accepted = new Set<Session>()
  /** One promise for each session, which resolves when its loops have ended. */
  const sessionLoops = new Set<Promise<void>>()
  /** The calls that have no outcome yet, by the tokens that the broker has given them. */
  const openCalls = new Map<unknown, { session: Session; isWanted(): boolean; abort(reason: unknown): void }>()
  /** The calls whose handlers have begun, and not ended. */
  const begun = new Set<RunningHandler>()
  let isInterrupted = false
  const unregisterHandlers = handlers.addWorker(() => [...begun])
  const refusingBrokers = new Set<string>()
  let isReady = false
  let settle: { resolve(): void; reject(error: unknown): void }
  const ready = new Promise<void>((resolve, reject) => {
    settle = { resolve, reject }
  })

  /**
   * A final refusal ends a worker that no broker has ever accepted. A worker that was accepted keeps trying, because
   * the operator may be changing something.
   */
  const handleRefusal = (error: CallError, broker: string, isFinal: boolean): void => {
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
      handleRefusal(error, broker, !error.retriable)
      await pause(PAUSE_MS, stopping.signal)
      if (stopping.signal.aborted) return null
    }
  }

  /**
   * Runs the handler for one call.
   * @returns the fields of the next `serve` request, which answer that call
   */
  const runCall = async ({ data, body }: Reply, session: Session): Promise<Data> => {
    // The getter below lets Node create the signal only if the handler asks for it, which most never do.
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
    openCalls.set(data.call, entry)
    const handlerRun = new HandlerRun()
    const runningHandler: RunningHandler = {
      handlerRun,
      interrupt() {
        isInterrupted = true
        handlerRun.interrupt(ending)
      },
    }
    try {
      const reply = await withSlot(() => {
        // While the call has waited for its slot, its session or caller may have gone, or the client begun to close.
        if (session.signal.aborted) abort(session.signal.reason)
        if (isAborted) throw ending.signal.reason
        if (isInterrupted) throw CLOSING
        begun.add(runningHandler)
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
      begun.delete(runningHandler)
      // After a lost connection, the same call may have come again.
      if (openCalls.get(data.call) === entry) openCalls.delete(data.call)
    }
  }

  /** One loop of a session. It runs one call after another, until the session ends or the worker stops. */
  const takeCalls = async (session: Session, broker: string, first: Reply | null): Promise<void> => {
    for (let reply = first; ;) {
      const outcome = reply?.data.call === undefined ? null : await runCall(reply, session)
      const isLast = stopping.signal.aborted
      if (isLast && outcome === null) return
      const next = isLast ? { last: true } : { wait_ms: WAIT_MS }
      // If the handler's reply cannot be encoded or is too large, the caller gets an error in its place.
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

  /** Registers the worker with a broker that has just connected, and runs the loops of that session. */
  const runSession = async (session: Session, broker: string): Promise<void> => {
    refusingBrokers.delete(broker)
    onAbort(session.signal, () => {
      for (const call of openCalls.values()) if (call.session === session) call.abort(session.signal.reason)
    })
    // The first request is sent alone, so that the servers record the name only once.
    const first = await callUntilAnswered(session, broker, { summary, schema }).catch((error: CallError) => {
      handleRefusal(error, broker, true)
      return null
    })
    if (first === null) return
    isReady = true
    settle.resolve()
    accepted.add(session)
    await Promise.all(Array.from({ length: concurrency }, (_, i) => takeCalls(session, broker, i === 0 ? first : null)))
    accepted.delete(session)
  }

  const connections = brokers.map((broker) =>
    openLine(broker, {
      credentials,
      clock,
      onSession(session) {
        if (stopping.signal.aborted) return
        const working: Promise<void> = runSession(session, broker).finally(() => sessionLoops.delete(working))
        sessionLoops.add(working)
      },
      onAbandoned(call) {
        if (openCalls.has(call)) warn(`a call of ${name} takes so long that its caller has given up`)
        openCalls.get(call)?.abort(ABANDONED)
      },
      onAway: (isAway) =>
        warn(`the worker of ${name} ${isAway ? 'has no connection, and keeps trying' : 'is connected'}`, { broker }),
      onRefused: (why) =>
        handleRefusal(keyRefused(broker, why), broker, refusingBrokers.add(broker).size === brokers.length),
    }),
  )
  // While no broker is connected, nothing else would keep the process alive.
  const keepAlive = setInterval(() => {}, LONGEST_TIMER_MS)

  async function stop(graceMs?: number): Promise<void> {
    if (!stopping.signal.aborted) for (const session of accepted) void session.ask({ name, last: true })
    stopping.abort()
    let timer: NodeJS.Timeout | undefined
    let idleCheck: NodeJS.Timeout | undefined
    let idleSeconds = 0
    // The stop waits for the loops, but at most `graceMs`. Without `graceMs`, it waits while callers want replies.
    const timeIsUp = new Promise<void>((resolve) => {
      idleCheck = setInterval(() => {
        idleSeconds = [...openCalls.values()].some(({ isWanted }) => isWanted()) ? 0 : idleSeconds + 1
        if (idleSeconds >= STOP_IDLE_SECONDS && graceMs === undefined) resolve()
      }, 1000)
      timer = setTimeout(resolve, accepted.size === 0 ? 0 : Math.min(graceMs ?? LONGEST_TIMER_MS, LONGEST_TIMER_MS))
    })
    await Promise.race([Promise.all(sessionLoops), timeIsUp])
    clearTimeout(timer)
    clearInterval(idleCheck)
    clearInterval(keepAlive)
    unregisterHandlers()
    for (const line of connections.splice(0)) line.close()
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

/** @returns a function that runs at most `limit` tasks at a time, in order */
function createSemaphore(limit: number): (task: () => unknown) => Promise<unknown> {
  const waiting: (() => void)[] = []
  let busy = 0
  return async (task) => {
    if (++busy > limit) await new Promise<void>((resolve) => waiting.push(resolve))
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

/** The request as JSON, in which floats and long integers are exact. */
function requestJson(body: Buffer, data: Data): string {
  const exact = toPayload(body, 0, body.length)
  // The request is nested too deeply for the exact conversion.
  if (!(exact instanceof Payload)) return JSON.stringify(data.request)
  return valueAt(exact.text, memberAt(exact.text, memberAt(exact.text, 0, 'data'), 'request'))
}
