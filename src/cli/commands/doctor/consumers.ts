/** The check of `doctor` that names hung AMQP consumers, unroutable messages, open policies and full caps. */

import { LISTENER_LIMITS } from '../../../amqp/listener/limits.ts'
import { commandName } from '../../../platform/base/installation.ts'
import type { Config } from '../../../platform/config/config.ts'
import type { AmqpConsumer, AmqpUnroutable } from '../../../protocol/console/amqp.ts'
import { OF_CLUSTER } from '../../../protocol/display/troubles.ts'
import { quote } from '../../../protocol/errors.ts'
import { readReport } from '../../cluster/amqp.ts'
import { describeClient } from '../amqp/tables.ts'
import { spanOf } from '../queues/troubles.ts'
import { judgeCaps } from './caps.ts'
import { type Finding, findingOf, warning } from './finding.ts'
import { judgeChoices } from './policies.ts'

const MOST_NAMED = 5
/** These two are as in the alert `CompassoUnroutableMessages`. Celery sends events whether or not anybody listens. */
const RECENT_MS = 300_000
const CELERY = /^celeryev$|pidbox$/

/** Other checks report a listener that does not answer. */
export async function checkConsumers(config: Config): Promise<Finding[]> {
  // A new mistake has few dropped messages yet, and so is last among the exchanges. One more row stands for "others".
  const limit = String(LISTENER_LIMITS.countedExchanges + 1)
  const report = await readReport(config, { lists: 'consumers,unroutable', limit }).catch(() => null)
  return [
    ...firstFew(judgeConsumers(report?.consumers?.items ?? []), 'consumers'),
    ...firstFew(judgeRoutes(report?.unroutable?.items ?? []), 'dropped'),
    ...(report?.open_choices === undefined ? [] : judgeChoices(report.open_choices)),
    ...judgeCaps(report?.caps ?? []),
  ]
}

function firstFew(findings: Finding[], command: string): Finding[] {
  if (findings.length <= MOST_NAMED) return findings
  const more = warning(findings[0]!.check, 'and more', `${commandName()} amqp ${command} lists them`)
  return [...findings.slice(0, MOST_NAMED), more]
}

/** The exchanges with the fewest drops come first, so that those that always drop cannot hide a new mistake. */
export const judgeRoutes = (rows: readonly AmqpUnroutable[]): Finding[] =>
  rows
    .filter(({ exchange, dropped, last_ms: ms }) => dropped > 0 && ms < RECENT_MS && !CELERY.test(exchange))
    .sort((one, other) => one.dropped - other.dropped)
    .map(({ exchange, last_key: key, last_ms: ms }) =>
      warning(
        'routes',
        `exchange ${quote(exchange)} drops unroutable messages; the key ${quote(key)} matched nothing ${spanOf(ms)} ago`,
        `compare ${commandName()} amqp dropped with ${commandName()} amqp bindings`,
      ),
    )

export const judgeConsumers = (oldestFirst: readonly AmqpConsumer[]): Finding[] =>
  oldestFirst
    .filter(({ hung }) => hung)
    .map(({ connection, vhost, queue, native, oldest }) => {
      const place = `${quote(queue)}${vhost === '/' ? '' : ` in ${quote(vhost)}`}${native === null ? ' (in memory)' : ''}`
      const values = { client: describeClient(connection), place, time: spanOf(oldest!.ms), connection: connection.id }
      return findingOf('warning', 'consumers', { row: OF_CLUSTER.hung_consumer, values })
    })
