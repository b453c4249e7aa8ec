/** The work of `compasso restore`: it installs a backup, and says what that brings back. */

import { existsSync } from 'node:fs'
import type { TargetLog } from '../../../maintenance/backup/checkpoint.ts'
import { type Backup, openBackup } from '../../../maintenance/backup/format.ts'
import { restoreArchive, restoreBackup } from '../../../maintenance/backup/restore.ts'
import { LogUnreachable } from '../../../maintenance/new-log/begin.ts'
import { commandAfterStart } from '../../../platform/base/installation.ts'
import { StartError } from '../../../platform/base/start-error.ts'
import { readCompose } from '../../../platform/config/compose.ts'
import { type Config, loadConfig } from '../../../platform/config/config.ts'
import { keyOfSecret } from '../../../platform/config/secret.ts'
import { clusterKeyFile } from '../../../platform/keys/cluster-key.ts'
import { isRetired } from '../../../platform/keys/retired.ts'
import { listed } from '../../../platform/logger/phrases.ts'
import { loadServices } from '../../../platform/process/plugins.ts'
import { escapeControls } from '../../../platform/text/controls.ts'
import { createApplication, NO_HOST, withInternal } from '../../../services/index.ts'
import { maskOf } from '../../../store/directory/data-mode.ts'
import { restoringPath } from '../../../store/directory/format.ts'
import { asOwnerOfKeys } from '../../cluster/keys.ts'
import { EXIT, Failure, fileError } from '../../failure.ts'
import { print, printJson } from '../../terminal/output.ts'
import { archiveOf, pathOf } from './places.ts'
import { describeBackup, showTime, summaryOf, withProgress } from './report.ts'

export async function restore(typed: string, json: boolean, isNewSecret: boolean): Promise<void> {
  const archive = archiveOf(typed)
  const config = loadConfig()
  const { dataDir, keysDir } = config
  const mask = process.umask(maskOf(config.dataMode))
  try {
    const given = archive ?? (await openBackup(pathOf(typed)))
    const choice = { keysDir, given: keyOfSecret(config)?.toString('hex'), isNewSecret }
    const log = await targetLog(config)
    const { backup, keys } = await withProgress(async (stage) => {
      const options = { dataDir, ...choice, log, stage, asOwnerOfKeys }
      return 'head' in given
        ? { backup: given, keys: await restoreBackup(given, options) }
        : restoreArchive(given, options)
    })
    const names = keys.filter((key) => !isRetired(key)).map(({ name }) => name)
    const retired = [...new Set(keys.filter(isRetired).map(({ name }) => name))]
    if (json) printJson({ ...summaryOf(backup), dataDir, keys: names, retired })
    else for (const line of describe(config, backup, names, retired)) print(escapeControls(line))
  } catch (error) {
    const why = fileError(error as NodeJS.ErrnoException)
    if (why === null && !(error instanceof StartError || error instanceof LogUnreachable)) throw error
    const state = existsSync(restoringPath(dataDir)) ? 'the restore is not finished' : 'nothing was restored'
    const code = error instanceof LogUnreachable ? EXIT.unreachable : EXIT.failed
    throw new Failure(`${state}: ${why ?? (error as Error).message}`, code)
  } finally {
    process.umask(mask)
  }
}

async function targetLog({ logAddress, servicesDir }: Config): Promise<TargetLog | null> {
  if (logAddress === null) return null
  const { writes } = await loadServices(servicesDir, (modules) => withInternal(createApplication(NO_HOST, modules)))
  return { address: logAddress, writes }
}

function describe(
  { dataDir, keysDir, logAddress, peers }: Config,
  backup: Backup,
  keys: readonly string[],
  retired: readonly string[],
): string[] {
  const { time, position, erasing } = backup.head
  const compose = readCompose()
  // An empty folder does not show who will run it, and a restore may be given none of the node's variables.
  const isCluster = compose !== null || peers.length > 1
  const withLog = logAddress === null ? '' : ' with this LOG_URL'
  const start = isCluster
    ? [`Start all servers${withLog}, in any order.`]
    : [`Start your node or cluster${withLog || ' as before'}. A single node needs nothing else.`]
  const others = [
    'If a cluster has other hosts, each needs an empty DATA_DIR, and the same',
    `CLUSTER_SECRET or a copy of ${clusterKeyFile(keysDir)}.`,
  ]
  return [
    `${compose?.dataDir ?? dataDir} now has ${describeBackup(backup)}.`,
    ...start,
    ...(compose === null ? others : []),
    '',
    `What was removed after ${showTime(time)} is back. Before you let clients in:`,
    `- Repeat each erasure with a number above ${position}, with ${commandAfterStart()} erase.`,
    ...(erasing.length > 0 ? [`  Erasure ${listed(erasing)} was under way, and goes on by itself.`] : []),
    ...(keys.length === 0
      ? []
      : [
          `- These keys work: ${keys.join(', ')}.`,
          `  Repeat later changes with ${commandAfterStart()} keys remove NAME and keys set NAME.`,
        ]),
    ...(retired.length === 0
      ? []
      : [
          `- These keys are retired, and admit nobody: ${retired.join(', ')}.`,
          `  Their schedules and AMQP bindings go on, unless you run ${commandAfterStart()} keys remove NAME.`,
        ]),
    '- Repeat later changes of users, passwords, permissions and retention policies.',
  ]
}
