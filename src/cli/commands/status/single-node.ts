/** The status of a single node that serves. Ranks, views and positions tell its operator nothing. */

import type { Config } from '../../../platform/config/config.ts'
import type { Authority } from '../../../platform/net/ask.ts'
import { escapeControls } from '../../../platform/text/controls.ts'
import { describeRules } from '../../../protocol/levels.ts'
import { usesLogin } from '../../cluster/login.ts'
import type { Status } from '../../cluster/status.ts'
import { adviseOnQueues } from '../queues/troubles.ts'
import {
  describeBackups,
  describeClients,
  describeDisk,
  describeQueues,
  describeRetention,
  readOverview,
} from './overview.ts'
import { rulesAmong } from './rules.ts'
import { adviseOnServers, linesOf } from './troubles.ts'

/** `doctor` names further queues in trouble. */
const MOST_NAMED = 3
const UNKNOWN = 'unknown; the node did not say in time'

export async function describeSingleNode(
  config: Config,
  status: Status & { credentials: Authority },
): Promise<string[]> {
  const overview = await readOverview(config, status)
  const { queues, storage } = overview
  const rules = rulesAmong(status.rows)
  const place = usesLogin(config) ? '' : `, with its data in ${config.dataDir}`
  return [
    escapeControls(`the node is serving, as ${status.rows[0]!.name}${place}`),
    `jobs: ${queues === null ? UNKNOWN : describeQueues(queues)}`,
    `clients: ${describeClients(overview)}`,
    `disk: ${storage === null ? UNKNOWN : describeDisk(storage)}`,
    ...(storage === null ? [] : [`retention: ${describeRetention(storage)}`, `backup: ${describeBackups(storage)}`]),
    ...(rules === null || rules.level >= rules.knows ? [] : [`rules: ${describeRules(rules)}`]),
    ...[...adviseOnServers(status), ...adviseOnQueues(queues ?? []).slice(0, MOST_NAMED)].flatMap(linesOf),
  ]
}
