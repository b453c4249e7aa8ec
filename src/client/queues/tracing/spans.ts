/**
 * Creates OpenTelemetry spans for jobs, with the standard attribute names for messaging. Adding jobs gets a `send`
 * span, and each attempt at a job gets a `process` span, whose parent is the span that is stored in the job's `meta`.
 * Spans exist only if the application has registered a tracer provider, and errors of that provider are ignored.
 */
import { CallError } from '../../error.ts'
import { isError, textOf } from '../../error-text.ts'
import type { Job } from '../types.ts'
import { type Context, contextOf, guarded, KINDS, registry, SPAN_KEY, type Span, STATUS_ERROR } from './api.ts'
import { type Carrier, carrierOf, parentIn } from './carrier.ts'

const MESSAGE_ID = 'messaging.message.id'

export const isTracing = (): boolean => registry()?.trace !== undefined

const activeContext = (): Context => registry()?.context?.active() ?? contextOf()

function startSpan(
  operation: keyof typeof KINDS,
  queue: string,
  extraAttributes: object,
  parent: Context,
  links: object[] = [],
): Span | null {
  const attributes = {
    'messaging.system': 'compasso',
    'messaging.destination.name': queue,
    'messaging.operation.name': operation,
    'messaging.operation.type': operation,
    ...extraAttributes,
  }
  const options = { kind: KINDS[operation], attributes, links }
  return guarded(() => registry()!.trace!.getTracer('compasso').startSpan(`${operation} ${queue}`, options, parent))
}

/** How an operation has ended, unless it has succeeded. */
export type SpanOutcome = { error: unknown } | 'parked' | 'postponed'

function typeOf(error: unknown): string {
  if (error instanceof CallError) return error.code
  if (!isError(error)) return '_OTHER'
  return error.name === 'Error' ? error.constructor.name : error.name
}

export function endSpan(span: Span, outcome?: SpanOutcome): void {
  if (typeof outcome === 'string') guarded(() => span.setAttribute('compasso.outcome', outcome))
  else if (outcome !== undefined)
    guarded(() => {
      const message = textOf(outcome.error)
      span.setStatus({ code: STATUS_ERROR, message })
      span.recordException(isError(outcome.error) ? outcome.error : message)
      span.setAttribute('error.type', typeOf(outcome.error))
    })
  guarded(() => span.end())
}

/**
 * Runs `send` in a span. It is called synchronously, with the trace to store in its jobs.
 * @param count the number of jobs, if they are a list
 */
export async function traceSend<Added extends { n: number } | unknown[]>(
  queue: string,
  count: number | undefined,
  send: (carrier: Carrier | null) => Promise<Added>,
): Promise<Added> {
  const extraAttributes = count === undefined ? {} : { 'messaging.batch.message_count': count }
  const span = startSpan('send', queue, extraAttributes, activeContext())
  if (span === null) return send(null)
  try {
    const added = await send(guarded(() => carrierOf(span.spanContext())))
    if ('n' in added) guarded(() => span.setAttribute(MESSAGE_ID, String(added.n)))
    endSpan(span)
    return added
  } catch (error) {
    endSpan(span, { error })
    throw error
  }
}

/** The span's parent comes from the job. The active context belongs to the worker's creator, or to another job. */
export function startAttemptSpan(queue: string, { n, attempt, meta }: Job): Span | null {
  const parent = parentIn(meta ?? {})
  const context = contextOf(parent ? { [SPAN_KEY]: { spanContext: () => parent, isRecording: () => false } } : {})
  const links = parent === null ? [] : [{ context: parent }]
  return startSpan('process', queue, { [MESSAGE_ID]: String(n), 'compasso.attempt': attempt }, context, links)
}

function runIn(context: Context, run: () => unknown): unknown {
  const manager = registry()?.context
  return manager === undefined ? run() : manager.with(context, run)
}

export const runInSpan = (span: Span, run: () => unknown): unknown => runIn(contextOf({ [SPAN_KEY]: span }), run)

/** For a worker's callbacks, whose spans would otherwise all join the trace in which the worker was started. */
export const runOutsideTraces = (run: () => unknown): void => void runIn(contextOf(), run)

/** The trace for a job that a handler adds: the span that the handler has made active, or else that of its attempt. */
export const carrierWithin = (attempt: Span): Carrier | null =>
  guarded(() => carrierOf(((activeContext().getValue(SPAN_KEY) as Span | undefined) ?? attempt).spanContext()))
