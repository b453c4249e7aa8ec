/** The work of `compasso salvage`: it shows the report, asks, and says how to go on. */
import { existsSync } from 'node:fs'
import { join, relative } from 'node:path'
import { REPORT_FILE, type Salvaged, salvage } from '../../../maintenance/salvage/salvage.ts'
import { StartError } from '../../../platform/base/start-error.ts'
import { type Config, loadConfig } from '../../../platform/config/config.ts'
import { keyOfSecret } from '../../../platform/config/secret.ts'
import { DirectoryInUse } from '../../../platform/disk/lock.ts'
import { loadServices } from '../../../platform/process/plugins.ts'
import { escapeControls } from '../../../platform/text/controls.ts'
import { createApplication, NO_HOST, withInternal } from '../../../services/index.ts'
import { maskOf } from '../../../store/directory/data-mode.ts'
import { restoredPath, salvagedPath } from '../../../store/directory/format.ts'
import { isSingleNode, starterOf } from '../../cluster/starting.ts'
import { Failure, fileError } from '../../failure.ts'
import { print } from '../../terminal/output.ts'
import { confirm } from '../../terminal/question.ts'

export type SalvageFlags = { yes?: true; lastCopy?: true }

const tell = (lines: readonly string[]): void => print(lines.map(escapeControls).join('\n'))

export async function runSalvage({ yes, lastCopy }: SalvageFlags): Promise<void> {
  const config = loadConfig()
  const { dataDir, keysDir } = config
  const mask = process.umask(maskOf(config.dataMode))
  let isAgreed = false
  const agree = async (report: readonly string[]): Promise<void> => {
    tell(report)
    if (yes !== true) await confirm('Salvage the folder?', 'nothing was changed')
    isAgreed = true
  }
  try {
    const app = await loadServices(config.servicesDir, (modules) => withInternal(createApplication(NO_HOST, modules)))
    const hasSecret = keyOfSecret(config) !== null
    const isLastCopy = lastCopy === true
    tell(describe(config, await salvage({ dataDir, keysDir, app, hasSecret, isLastCopy, agree }), isLastCopy))
  } catch (error) {
    const why = fileError(error as NodeJS.ErrnoException)
    if (why === null && !(error instanceof StartError)) throw error
    const state = isAgreed || existsSync(salvagedPath(dataDir)) ? 'the salvage is not finished' : 'nothing was changed'
    const advice =
      error instanceof DirectoryInUse ? ' — stop the node first: Ctrl-C, systemctl stop or docker stop' : ''
    throw new Failure(`${state}: ${why ?? (error as Error).message}${advice}`)
  } finally {
    process.umask(mask)
  }
}

function describe(config: Config, { aside, wasInterrupted, hasOpenErasures }: Salvaged, isLastCopy: boolean): string[] {
  const { dataDir } = config
  if (aside === null && !wasInterrupted) return [`Nothing in ${dataDir} is damaged, so nothing was changed.`]
  const where = aside ?? join(restoredPath(dataDir), 'private', 'damaged-TIME')
  const end = hasOpenErasures
    ? 'An erasure is under way, and deletes that folder soon after the start, so copy the report now.'
    : 'The next erasure deletes that folder, and so may you.'
  // The first server that starts renames the restored folder to its own.
  const server = isSingleNode(config) && !isLastCopy ? 'server-1' : 'server-N'
  const later = join(dataDir, server, relative(restoredPath(dataDir), where))
  return [
    `${dataDir} is salvaged.`,
    `The damaged files and ${REPORT_FILE} are in ${where}.`,
    ...(where.startsWith(restoredPath(dataDir)) ? [`After the start, they are in ${later}.`] : []),
    end,
    isLastCopy ? 'Start all hosts as before.' : `Start the node as before, for example with ${starterOf(config)}`,
  ]
}
