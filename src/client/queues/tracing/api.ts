/**
 * Gives access to the application's OpenTelemetry setup, without importing that package. All copies of
 * `@opentelemetry/api` 1.x publish their tracer provider and context manager under a global symbol, so reading that
 * works with any version, and in a bundle. The types here are the few parts of OpenTelemetry's API that the library
 * uses.
 */

const REGISTRY = Symbol.for('opentelemetry.js.api.1')
export const SPAN_KEY = Symbol.for('OpenTelemetry Context Key SPAN')
/** OpenTelemetry's `SpanKind.PRODUCER` and `SpanKind.CONSUMER`. */
export const KINDS = { send: 3, process: 4 } as const
export const STATUS_ERROR = 2

export type TraceState = {
  get(key: string): string | undefined
  set(key: string, value: string): TraceState
  unset(key: string): TraceState
  serialize(): string
}

export type SpanContext = {
  traceId: string
  spanId: string
  traceFlags: number
  traceState?: TraceState | undefined
  isRemote?: boolean
}

export type Span = {
  spanContext(): SpanContext
  setAttribute(name: string, value: string): unknown
  setStatus(status: { code: number; message: string }): unknown
  recordException(error: Error | string): void
  end(): void
}

export type Context = {
  getValue(key: symbol): unknown
  setValue(key: symbol, value: unknown): Context
  deleteValue(key: symbol): Context
}

type Registry = {
  trace?: { getTracer(name: string): { startSpan(name: string, options: object, parent: Context): Span } }
  context?: { active(): Context; with<Value>(context: Context, run: () => Value): Value }
}

/** Reads the global registry anew at each use, because an application may register its provider after `connect`. */
export const registry = (): Registry | undefined => (globalThis as { [REGISTRY]?: Registry })[REGISTRY]

/** Creates an immutable context with these values. */
export const contextOf = (values: Record<symbol, unknown> = {}): Context => ({
  getValue: (key) => values[key],
  setValue: (key, value) => contextOf({ ...values, [key]: value }),
  deleteValue: (key) => contextOf({ ...values, [key]: undefined }),
})

/**
 * Calls into the application's tracing code, and returns null if that throws. A faulty tracer must not affect a job.
 */
export function guarded<Value>(use: () => Value): Value | null {
  try {
    return use()
  } catch {
    return null
  }
}
