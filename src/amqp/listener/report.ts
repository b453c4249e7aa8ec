/** What the listener tells of itself, in its log, its health and its metrics. */

import { everySecond } from '../../platform/base/every-second.ts'
import type { Logger } from '../../platform/logger/logger.ts'
import { createThrottledWarn } from '../../platform/logger/throttled-warnings.ts'
import { watchCaps } from '../../platform/metrics/caps.ts'
import type { Readings } from '../../platform/metrics/measure.ts'
import { inspectCertificate } from '../../platform/net/tls-files.ts'
import type { RoleContext } from '../../platform/process/role.ts'
import {
  describeStoredUsers,
  type ListenerHealth,
  UNPROTECTED,
  type UserRisks,
} from '../../protocol/listener-health.ts'
import type { AmqpCounts } from '../../protocol/log-messages.ts'
import { LISTENER_CAPS } from './caps.ts'
import { counts } from './counts.ts'
import { risksOf } from './definitions/stored/risks.ts'
import { consumerRows } from './inspection/rows.ts'
import type { Listener, Standing } from './listener.ts'
import { isReplicated } from './queues/settings.ts'
import { CUT_OFF } from './term.ts'
import { listUnroutable } from './unroutable.ts'

/** How often the health looks at the files of the certificate. */
const CERTIFICATE_MS = 10_000

/** @param lasting the part of its health that follows from its settings  @returns a function to call with each new standing */
export function createReport(
  context: RoleContext,
  listener: Listener,
  lasting: Pick<ListenerHealth, 'definitions' | 'unprotected'> = {},
): (standing: Standing) => void {
  const { measure } = context
  const logStanding = createStandingLog(context.logger, listener.standing)
  let wasCutOff = false
  let wasLowOnMemory = false
  const watchRisks = createRiskWatch(context, lasting)
  let risks: UserRisks = {}
  const showHealth = (): void => {
    risks = watchRisks(listener.standing)
    wasCutOff = isCutOff(listener.standing)
    wasLowOnMemory = isLowOnMemory(listener.standing)
    const health = { ...healthOf(context, listener.standing), ...lasting, ...risks }
    context.setHealth(health.standing !== undefined, health)
  }
  showHealth()
  if (context.config.listenerTls !== undefined) setInterval(showHealth, CERTIFICATE_MS).unref()
  measure(() => readingsOf(listener))
  measure((isScrape, hidesAmqp) => (isScrape && !hidesAmqp ? detailsOf(listener) : {}))
  const { connections } = listener
  watchCaps(
    LISTENER_CAPS,
    () => (listener.standing.is === 'active' ? { ...listener.standing, connections } : null),
    context.logger,
    measure,
  )
  const logActivity = createActivityLog(context.logger, listener)
  everySecond(() => {
    logActivity()
    const { standing } = listener
    if (
      isCutOff(standing) !== wasCutOff ||
      isLowOnMemory(standing) !== wasLowOnMemory ||
      watchRisks(standing) !== risks
    )
      showHealth()
  })
  context.onStop(logActivity)
  return (standing) => {
    logStanding(standing)
    showHealth()
  }
}

/** Logs each risk once. @returns a function that gives the same object until a user or the term changes */
function createRiskWatch({ config, logger }: RoleContext, ofSettings: UserRisks): (standing: Standing) => UserRisks {
  const logged = new Set<string>(ofSettings.unprotected && [UNPROTECTED.found])
  let last: { key: string; risks: UserRisks } = { key: '', risks: {} }
  return (standing) => {
    const key = standing.is === 'active' ? `${standing.term.n} ${standing.vhosts.stored.changes}` : ''
    if (key === last.key) return last.risks
    const risks = standing.is === 'active' ? risksOf(config, standing.vhosts.stored) : {}
    for (const { found, next } of [...describeStoredUsers(risks), ...(risks.unprotected ? [UNPROTECTED] : [])])
      if (!logged.has(found) && logged.add(found)) logger.warn(`${found}; ${next}`)
    last = { key, risks }
    return risks
  }
}

function createStandingLog(logger: Logger, first: Standing): (standing: Standing) => void {
  const warn = createThrottledWarn(logger)
  let last = first
  return (standing) => {
    if (standing.is === 'active')
      logger.tell('info', 'the listener is active', { term: standing.term.n, queues: standing.vhosts.queues.length })
    else if (standing.is === 'standby')
      logger.tell('info', 'the listener stands by', { active: standing.active.name, address: standing.active.address })
    else if (last.is === 'active') logger.tell('info', 'the term has ended', { term: last.term.n, why: standing.why })
    else if (last.is === 'standby' || last.why !== standing.why)
      warn('the listener takes no new clients', { why: standing.why })
    last = standing
  }
}

/** @returns a function that logs what has happened since its last call, if anything has */
function createActivityLog(logger: Logger, { connections, relays }: Listener): () => void {
  let reported: AmqpCounts = { ...counts.total }
  let passedOn = 0
  return () => {
    const news = { ...reported }
    for (const name of Object.keys(news) as (keyof AmqpCounts)[]) news[name] = counts.total[name] - reported[name]
    if (Object.values(news).some((count) => count > 0))
      logger.tell('info', 'served AMQP clients', { ...news, connections: connections.size })
    if (relays.size !== passedOn) logger.tell('info', 'passing on AMQP clients', { connections: relays.size })
    reported = { ...counts.total }
    passedOn = relays.size
  }
}

const isCutOff = (standing: Standing): boolean => standing.is === 'active' && standing.term.isCutOff

const isLowOnMemory = (standing: Standing): boolean =>
  standing.is === 'active' && (standing.vhosts.common.memory.isFull || standing.vhosts.common.buffers.isFull)

/** An active listener that is cut off is not ready, so that a load balancer prefers another. */
function healthOf({ config }: RoleContext, given: Standing): ListenerHealth & { name?: string } {
  const standing: Standing = isCutOff(given) ? { is: 'waiting', why: CUT_OFF } : given
  return {
    // The console calls a process by this name, or else by its role. Other names are those of a host or its server.
    ...(config.name.startsWith('listener') && { name: config.name }),
    listener: config.name,
    address: `${config.advertiseHost}:${config.amqpPort}`,
    ...(standing.is === 'waiting' ? { why: standing.why } : { standing: standing.is }),
    term: standing.is === 'active' ? standing.term.n : undefined,
    follows: standing.is === 'active' ? standing.vhosts.common.version : undefined,
    lowOnMemory: isLowOnMemory(standing) || undefined,
    certificate: config.listenerTls && inspectCertificate(config.listenerTls),
  }
}

function readingsOf({ standing, connections, relays }: Listener): Readings {
  const vhosts = standing.is === 'active' ? standing.vhosts : null
  const queues = vhosts?.queues ?? []
  const replicated = queues.filter(({ settings }) => isReplicated(settings)).length
  const lettersOnDisk = queues.reduce((sum, { role, store }) => sum + (role.waits ? store.length : 0), 0)
  const { published, delivered, acked, returned } = counts.total
  return {
    listener_active: Number(vhosts !== null),
    connections: { served: connections.size, passed_on: relays.size },
    listener_consumers: counts.now.consumers,
    listener_queues: { replicated, memory: queues.length - replicated },
    listener_messages_total: { published, delivered, acked, returned, demoted: counts.demoted },
    listener_dropped_total: counts.dropped,
    listener_held_dead_letters: counts.now.heldDeadLetters + lettersOnDisk,
    listener_blocked_publishers: counts.now.blocked,
    ...(vhosts !== null && {
      listener_routes: { exchanges: vhosts.common.totals.exchanges, bindings: vhosts.common.totals.bindings },
      queue_length: {
        message_bytes: vhosts.common.memory.used,
        unacked_bytes: vhosts.common.unacked.used,
        socket_bytes: vhosts.common.buffers.used,
      },
      queue_limit: {
        message_bytes: vhosts.common.memory.limit,
        unacked_bytes: vhosts.common.unacked.limit,
        socket_bytes: vhosts.common.buffers.limit,
      },
    }),
  }
}

/** These take a look at every unacked message, so only a scrape reads them. */
function detailsOf(listener: Listener): Readings {
  const unacked = { replicated: 0, memory: 0 }
  const seconds = { ...unacked }
  for (const row of consumerRows(listener)) {
    const kind = row.native === null ? 'memory' : 'replicated'
    unacked[kind] += row.unacked
    seconds[kind] = Math.max(seconds[kind], (row.oldest?.ms ?? 0) / 1000)
  }
  const unroutable = new Map<string, Record<string, number>>()
  // To Prometheus, an empty label is a missing one.
  for (const { vhost, exchange, dropped } of listUnroutable())
    if (dropped > 0) unroutable.set(vhost, { ...unroutable.get(vhost), [exchange || 'amq.default']: dropped })
  return {
    listener_unacked: unacked,
    listener_oldest_unacked_seconds: seconds,
    listener_unroutable_total: Object.fromEntries(unroutable),
  }
}
