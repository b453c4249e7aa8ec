/**
 * Carries an OpenTelemetry trace from the sender of a job to its worker, in the job's `meta` (a map beside the
 * payload). A `Carrier` is the two fields `traceparent` and `tracestate` of W3C Trace Context. That format is used
 * whatever propagator the application has configured, so that the libraries of all languages understand each other. A
 * trace that was added here can be removed again, in case the cluster refuses a job because of it.
 */
import type { Data } from '../../../protocol/envelope.ts'
import { LIMITS } from '../../../protocol/limits.ts'
import { stringify } from '../../../protocol/payload/text.ts'
import { guarded, type SpanContext, type TraceState } from './api.ts'

export type Carrier = { traceparent: string; tracestate?: string }

const TRACEPARENT = /^00-(?!0{32})([\da-f]{32})-(?!0{16})([\da-f]{16})-([\da-f]{2})$/
/** Only printable ASCII is accepted, because a handler's HTTP requests will send this text as a header. */
const TRACESTATE = /^[ -~]{1,512}$/
const isTraceState = (text: unknown): text is string => typeof text === 'string' && TRACESTATE.test(text)

export function carrierOf({ traceId, spanId, traceFlags, traceState }: SpanContext): Carrier | null {
  const traceparent = `00-${traceId}-${spanId}-${traceFlags.toString(16).padStart(2, '0')}`
  if (!TRACEPARENT.test(traceparent)) return null
  const tracestate = traceState?.serialize()
  return isTraceState(tracestate) ? { traceparent, tracestate } : { traceparent }
}

/**
 * Reads the sender's span from a job's `meta`.
 * @returns null if that has no valid trace
 */
export function parentIn({ traceparent, tracestate }: Data): SpanContext | null {
  const parts = typeof traceparent === 'string' ? TRACEPARENT.exec(traceparent) : null
  if (parts === null) return null
  const traceState = isTraceState(tracestate) ? stateOf(tracestate.split(',').map((entry) => entry.trim())) : undefined
  const traceFlags = Number.parseInt(parts[3]!, 16)
  return { traceId: parts[1]!, spanId: parts[2]!, traceFlags, traceState, isRemote: true }
}

function stateOf(entries: readonly string[]): TraceState {
  const without = (key: string): string[] => entries.filter((entry) => !entry.startsWith(`${key}=`))
  return {
    get: (key) => entries.find((entry) => entry.startsWith(`${key}=`))?.slice(key.length + 1),
    set: (key, value) => stateOf([`${key}=${value}`, ...without(key)]),
    unset: (key) => stateOf(without(key)),
    serialize: () => entries.join(','),
  }
}

/** For each `meta` that `addTrace` has created, the original one that the sender has given. */
const originalMetas = new WeakMap<object, unknown>()

/**
 * Adds a trace to a job's `meta`, unless that has one already, or would become too large.
 * @param fields the library's own copy of the job, which is changed
 */
export function addTrace(fields: Data, carrier: Carrier): void {
  const original = (fields.meta ?? {}) as Data
  if (Object.getPrototypeOf(original) !== Object.prototype) return
  if (original.traceparent !== undefined || original.tracestate !== undefined) return
  const meta = { ...original, ...carrier }
  if (!guarded(() => Buffer.byteLength(stringify(meta)) <= LIMITS.meta.bytes)) return
  originalMetas.set(meta, fields.meta)
  fields.meta = meta
}

export const hasAddedTrace = ({ meta }: Data): boolean => meta !== undefined && originalMetas.has(meta as object)

export const withoutTrace = (fields: Data): Data =>
  hasAddedTrace(fields) ? { ...fields, meta: originalMetas.get(fields.meta as object) } : fields
