/** The checks of `doctor` that concern retention, and for a single node its jobs, clients and backups. */
import { commandName } from '../../../platform/base/installation.ts'
import type { Config } from '../../../platform/config/config.ts'
import { count } from '../../../platform/logger/phrases.ts'
import type { StorageReport } from '../../../protocol/storage-tools.ts'
import type { QueueView } from '../../../services/queues/view.ts'
import { usesLogin } from '../../cluster/login.ts'
import { hasNodes } from '../../cluster/starting.ts'
import { isAlone, isServing, readStatus } from '../../cluster/status.ts'
import { shownName, typedName } from '../../terminal/queue-names.ts'
import {
  describeBackups,
  describeClients,
  describeDisk,
  describeQueues,
  describeRetention,
  readOverview,
} from '../status/overview.ts'
import { type Finding, fine, warning } from './finding.ts'

export async function checkOverview(config: Config, present: ReadonlySet<string>): Promise<Finding[]> {
  // The other checks say why the servers cannot be asked.
  const status = present.has('broker') ? await readStatus(config).catch(() => null) : null
  if (status === null || !status.rows.some(isServing)) return []
  const overview = await readOverview(config, status)
  const { queues, storage } = overview
  // The launcher and Compose are for trying things out, where keeping everything is no mistake.
  const isForTrying = !usesLogin(config) && !hasNodes(config)
  const retention = storage === null ? [] : [judgeRetention(storage, isForTrying ? [] : (queues ?? []))]
  if (!isAlone(config, status)) return retention
  return [
    // Without a login, `checkData` has looked at the disk itself.
    ...(storage !== null && usesLogin(config) ? [fine('disk', describeDisk(storage))] : []),
    ...(queues === null ? [] : [fine('jobs', describeQueues(queues))]),
    fine('clients', describeClients(overview)),
    ...retention,
    ...(storage === null ? [] : [fine('backup', describeBackups(storage))]),
  ]
}

/** Warns of queues without any policy: those of earlier releases, and those on channels that no queue has created. */
function judgeRetention(report: StorageReport, queues: readonly QueueView[]): Finding {
  const isChosen = (report.defaultRule ?? report.fallbackRule) != null
  const withPolicy = new Set(report.channels.flatMap(({ channel, rule }) => (rule === null ? [] : channel)))
  // A report that leaves channels out may leave out their policies.
  const isComplete = report.moreChannels === 0
  const [first, ...others] = queues.filter(({ channel }) => !withPolicy.has(channel))
  if (isChosen || !isComplete || first === undefined) return fine('retention', describeRetention(report))
  const more = others.length === 0 ? '' : ` and of ${count(others.length, 'more queue')}`
  return warning(
    'retention',
    `the finished jobs of queue ${shownName(first.queue)}${more} are kept for ever, so the disk fills up`,
    `to remove them after a week, run ${commandName()} keep ${typedName(first.channel)} 7d`,
    'to keep them, the same with forever',
  )
}
