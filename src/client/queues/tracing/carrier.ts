/** A trace in a job's `meta`, as W3C Trace Context whatever the application's propagator, so all languages agree. */
import type { Data } from '../../../protocol/envelope.ts'
import { LIMITS } from '../../../protocol/limits.ts'
import { stringify } from '../../../protocol/payload/text.ts'
import { guarded, type SpanContext, type TraceState } from './api.ts'

export type Carrier = { traceparent: string; tracestate?: string }

const TRACEPARENT = /^00-(?!0{32})([\da-f]{32})-(?!0{16})([\da-f]{16})-([\da-f]{2})$/
/** A handler's HTTP requests get this text as a header. */
const TRACESTATE = /^[ -~]{1,512}$/
const isTraceState = (text: unknown): text is string => typeof text === 'string' && TRACESTATE.test(text)

export function carrierOf({ traceId, spanId, traceFlags, traceState }: SpanContext): Carrier | null {
  const traceparent = `00-${traceId}-${spanId}-${traceFlags.toString(16).padStart(2, '0')}`
  if (!TRACEPARENT.test(traceparent)) return null
  const tracestate = traceState?.serialize()
  return isTraceState(tracestate) ? { traceparent, tracestate } : { traceparent }
}

export function parentIn({ traceparent, tracestate }: Data): SpanContext | null {
  const parts = typeof traceparent === 'string' ? TRACEPARENT.exec(traceparent) : null
  if (parts === null) return null
  const traceState = isTraceState(tracestate) ? stateOf(tracestate.split(',').map((one) => one.trim())) : undefined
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

/** For each `meta` that `addTrace` has made, the sender's own. */
const ownMetas = new WeakMap<object, unknown>()

/** Leaves a `meta` as it is if it has a trace already, or no room for one. @param fields the library's copy of a job */
export function addTrace(fields: Data, carrier: Carrier): void {
  const own = (fields.meta ?? {}) as Data
  if (Object.getPrototypeOf(own) !== Object.prototype) return
  if (own.traceparent !== undefined || own.tracestate !== undefined) return
  const meta = { ...own, ...carrier }
  if (!guarded(() => Buffer.byteLength(stringify(meta)) <= LIMITS.meta.bytes)) return
  ownMetas.set(meta, fields.meta)
  fields.meta = meta
}

export const hasAddedTrace = ({ meta }: Data): boolean => meta !== undefined && ownMetas.has(meta as object)

export const withoutTrace = (fields: Data): Data =>
  hasAddedTrace(fields) ? { ...fields, meta: ownMetas.get(fields.meta as object) } : fields
