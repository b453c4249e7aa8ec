/**
 * Events that matter for security. Each one is counted, and logged unless the log is being flooded with its kind.
 *
 * In 30 seconds, a process logs all changes of keys and definitions, 100 deletions, and five other events for each kind
 * and key, and counts the rest as `suppressed`. A deletion names no AMQP client. One that timed out says `may have`,
 * and its retry is logged again.
 */
import type { Refusal } from '../../protocol/errors.ts'
import { type Metrics, measure } from '../metrics/measure.ts'
import type { Logger } from './logger.ts'

const LEVELS = {
  key_refused: 'warn',
  key_changed: 'info',
  right_refused: 'warn',
  queue_deleted: 'info',
  channel_deleted: 'info',
  jobs_dropped: 'info',
  connection_closed: 'info',
  login_failed: 'warn',
  password_changed: 'info',
  definition_changed: 'info',
  token_refused: 'warn',
  rate_limited: 'warn',
  forget: 'info',
  leave: 'info',
} as const

export type AuditEvent = keyof typeof LEVELS

/** Neither the text nor the fields may contain a secret. */
export type Audit = (event: AuditEvent, text: string, fields?: Record<string, unknown>) => void

/**
 * Of each kind and `key`, at most this many events are logged within one period, so that no key can hide what another
 * does. The next line says how many were left out.
 */
const MAX_LINES = 5
/** Each of these tells of something lost. The lines that only an operator can cause need no limit. */
const MORE_LINES: { readonly [Event in AuditEvent]?: number } = {
  queue_deleted: 100,
  channel_deleted: 100,
  jobs_dropped: 100,
  connection_closed: Number.POSITIVE_INFINITY,
  key_changed: Number.POSITIVE_INFINITY,
  definition_changed: Number.POSITIVE_INFINITY,
}
const PERIOD_MS = 30_000

export function createAudit(
  logger: Pick<Logger, 'info' | 'warn'>,
  metrics: Pick<Metrics, 'measure'> = { measure },
): Audit {
  const counts = Object.fromEntries(Object.keys(LEVELS).map((event) => [event, 0])) as Record<AuditEvent, number>
  const periods = new Map<string, { until: number; events: number }>()
  metrics.measure(() => ({ security_events_total: counts }))
  return (event, text, fields = {}) => {
    counts[event]++
    const now = performance.now()
    const kind = `${event} ${String(fields.key)}`
    let period = periods.get(kind)
    const maxLines = MORE_LINES[event] ?? MAX_LINES
    let suppressed = 0
    if (period === undefined || now >= period.until) {
      suppressed = (period?.events ?? 0) - maxLines
      period = { until: now + PERIOD_MS, events: 0 }
      periods.set(kind, period)
    }
    if (++period.events > maxLines) return
    logger[LEVELS[event]]({ audit: event, ...fields, ...(suppressed > 0 && { suppressed }) }, text)
  }
}

/** Records that a key lacks the right for a request. */
export const auditRefusal = (audit: Audit, key: string, service: string, { description }: Refusal): void =>
  audit('right_refused', `refused ${service}: ${description}`, { key })
