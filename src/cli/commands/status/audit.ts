/** The counts of security events. Only the console knows all processes, so `status` asks it. */
import type { Config } from '../../../platform/config/config.ts'
import type { AuditEvent } from '../../../platform/logger/audit.ts'
import { count } from '../../../platform/logger/phrases.ts'
import { getJson } from '../../../platform/net/http.ts'
import { isMap } from '../../../protocol/envelope.ts'
import { usesLogin } from '../../cluster/login.ts'
import { gatewayUrl } from '../../cluster/probe.ts'
import { findMonitoringToken } from '../../cluster/tokens.ts'

const LIMIT_MS = 2000

const WORDS: Readonly<Record<AuditEvent, string>> = {
  key_refused: 'refused keys',
  key_changed: 'key changes',
  right_refused: 'requests without the right',
  queue_deleted: 'deleted queues',
  channel_deleted: 'deleted channels',
  jobs_dropped: 'dropped or purged jobs',
  connection_closed: 'closed AMQP connections',
  login_failed: 'failed logins',
  password_changed: 'password changes',
  definition_changed: 'changes of AMQP users and policies',
  token_refused: 'refused tokens',
  rate_limited: 'rate limits',
  forget: 'forget',
  leave: 'leave',
}
const EVENTS = Object.keys(WORDS) as AuditEvent[]

export type AuditCounts = Record<AuditEvent, number>

/** @returns null if the console gives no counts */
export async function readAudit(config: Config): Promise<AuditCounts | null> {
  const asked = usesLogin(config)
    ? (await import('../../cluster/console.ts')).askConsole(config, '/audit')
    : getJson(`${gatewayUrl(config)}/audit`, LIMIT_MS, findMonitoringToken(config))
  const counts = await asked.catch(() => null)
  return isMap(counts) && EVENTS.every((event) => typeof counts[event] === 'number') ? (counts as AuditCounts) : null
}

/** The count of `jobs_dropped` is one of requests, each of which may drop many jobs. */
const describeCount = (event: AuditEvent, times: number): string =>
  event === 'jobs_dropped' ? `${count(times, 'request')} ${WORDS[event]}` : `${WORDS[event]} ${times}`

/** One line, or none if nothing has happened. */
export function describeAudit(counts: AuditCounts | null): string[] {
  if (counts === null)
    return ["security events: unknown; the console gave no counts in time, or needs the cluster's key here"]
  const parts = EVENTS.filter((event) => counts[event] > 0).map((event) => describeCount(event, counts[event]))
  return parts.length === 0 ? [] : [`security: ${parts.join(', ')}`]
}
