/**
 * Tracks the damaged files of a server, so that its status can report them. A file is `repairing` from when the damage
 * is found, `lost` if no server has supplied its bytes for a few seconds, and finally `repaired`, which is reported for
 * five minutes. When a file is lost, one error is logged that tells the operator what to do. A file is named by its
 * log, or by a path such as `archive/snapshot-3`.
 */

import { salvageCommand } from '../../platform/base/installation.ts'
import type { Config } from '../../platform/config/config.ts'
import type { Logger } from '../../platform/logger/logger.ts'
import { isSingleNodeFolder } from '../../platform/process/node-mark.ts'
import { KEEP_IT } from '../../protocol/advice.ts'
import type { FileChange } from '../../protocol/changes.ts'
import { isLineagePath, type Manifest } from '../compaction/manifest.ts'
import { fileName } from '../files/lines.ts'

/** How long the other servers get to start and answer before a file counts as lost. */
const REPAIR_TIMEOUT_MS = 4000
const REPORT_REPAIRED_MS = 5 * 60_000

export const noGoodCopy = (log: string): string => `no server has a good copy of ${fileName(log)}`

/** Whether the folder is that of a single node without an external log, which `compasso salvage` accepts. */
export const isOnlyCopy = (config: Config): boolean => config.logAddress === null && isSingleNodeFolder(config)

/** What a person can do about a file of which no server has a good copy. A command to paste ends the text. */
export function recoveryAdvice(isAlone: boolean): string {
  const putBack = 'put the unchanged file back from a backup'
  if (isAlone) return `${putBack}, or stop the node, and keep all that is undamaged with: ${salvageCommand()}`
  return `${putBack}, or stop the cluster, move its folders away, and restore a backup. ${KEEP_IT}`
}

/** The same for a running server, which goes on without the lost lines (K28 in compaction/INVARIANTS.md). */
export const givingUpAdvice = (isAlone: boolean): string =>
  `${isAlone ? 'The' : 'Once no server is down, the'} damaged lines are given up within a minute, and the rest goes on. ` +
  `If they are not, ${recoveryAdvice(isAlone)}`

/** The same for servers that have found the damage at their start. They give nothing up, and would wait for ever. */
export const startingAdvice = (isAlone: boolean): string =>
  isAlone
    ? recoveryAdvice(true)
    : `${recoveryAdvice(false)}. To keep all that is undamaged instead, unless LOG_URL is set, stop all servers, and follow the steps that this command prints: ${salvageCommand()}`

function describeLoss(log: string, isRunning: boolean, isAlone: boolean): string {
  const advice = isRunning
    ? givingUpAdvice(isAlone)
    : `${isAlone ? 'To go on,' : 'Otherwise'} ${startingAdvice(isAlone)}`
  return `${noGoodCopy(log)}. ${isAlone ? '' : 'If a server is down, start it. '}${advice}`
}

export type DamageTracker = {
  list(): FileChange[]
  /** Call this when damage is found. @param text describes the damage */
  found(log: string, text: string): void
  /** Call this after each attempt at which nobody has supplied the next bytes. */
  stuck(log: string, isRunning?: boolean): void
  /** Call this when bytes have arrived. */
  advanced(log: string): void
  repaired(log: string): void
  /** Call this when a snapshot has replaced a damaged file. One that has lost lines or lineages was not repaired. */
  replaced(log: string, by: Manifest | null): void
}

/** @param isAlone tells whether this server has the only copy; see `isOnlyCopy` */
export function createDamageTracker(
  logger: Logger,
  timeoutMs: number = REPAIR_TIMEOUT_MS,
  isAlone: () => boolean = () => false,
): DamageTracker {
  const changes = new Map<string, FileChange & { since: number; isLogged: boolean }>()
  const setState = (log: string, state: FileChange['state']): void => {
    const change = changes.get(log)
    if (change !== undefined && change.state !== 'repaired') Object.assign(change, { state, since: performance.now() })
  }
  return {
    list: () =>
      [...changes.values()]
        .filter(({ state, since }) => state !== 'repaired' || performance.now() - since < REPORT_REPAIRED_MS)
        .map(({ log, state, text }) => ({ log, state, text }))
        .sort((a, b) => (a.log < b.log ? -1 : 1)),
    found(log, text) {
      if ((changes.get(log)?.state ?? 'repaired') !== 'repaired') return
      changes.set(log, { log, text, state: 'repairing', since: performance.now(), isLogged: false })
    },
    stuck(log, isRunning = false) {
      const change = changes.get(log)
      if (change === undefined || performance.now() - change.since < timeoutMs) return
      change.state = 'lost'
      if (!change.isLogged) logger.error(describeLoss(log, isRunning, isAlone()))
      change.isLogged = true
    },
    advanced: (log) => setState(log, 'repairing'),
    repaired: (log) => setState(log, 'repaired'),
    replaced(log, by) {
      const path = fileName(log)
      const isGivenUp = by?.loss?.lost.some((lost) => lost.path === path)
      if (isGivenUp && (path.endsWith('.jsonl') || isLineagePath(path))) changes.delete(log)
      else setState(log, 'repaired')
    },
  }
}
