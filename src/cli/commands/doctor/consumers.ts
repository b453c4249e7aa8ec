/** The check of `doctor` that names hung AMQP consumers. The servers know nothing of those of queues in memory. */
import { commandName } from '../../../platform/base/installation.ts'
import type { Config } from '../../../platform/config/config.ts'
import type { AmqpConsumer } from '../../../protocol/console/amqp.ts'
import { quote } from '../../../protocol/errors.ts'
import { readReport } from '../../cluster/amqp.ts'
import { describeClient } from '../amqp/tables.ts'
import { spanOf } from '../queues/list.ts'
import { type Finding, warning } from './finding.ts'

const MOST_NAMED = 5

/** Other checks report a listener that does not answer. */
export async function checkConsumers(config: Config): Promise<Finding[]> {
  const report = await readReport(config, { lists: 'consumers', limit: String(MOST_NAMED + 1) }).catch(() => null)
  return judgeConsumers(report?.consumers?.items ?? [])
}

export const judgeConsumers = (oldestFirst: readonly AmqpConsumer[]): Finding[] =>
  oldestFirst
    .filter(({ hung }) => hung)
    .map(({ connection, vhost, queue, native, oldest }, at) => {
      if (at === MOST_NAMED) return warning('consumers', 'and more', `${commandName()} amqp consumers lists all`)
      const place = `${quote(queue)}${vhost === '/' ? '' : ` in ${quote(vhost)}`}${native === null ? ' (in memory)' : ''}`
      const found = `${describeClient(connection)} has held a message of ${place} for ${spanOf(oldest!.ms)} without an ack`
      return warning('consumers', found, `if it hangs, run ${commandName()} amqp close ${connection.id}`)
    })
