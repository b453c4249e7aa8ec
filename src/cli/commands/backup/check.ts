/** The work of `compasso verify` on a backup, and of `compasso restore --check`. */
import { checkBackup } from '../../../maintenance/backup/check.ts'
import { type Backup, openBackup } from '../../../maintenance/backup/format.ts'
import { requireFittingSecret } from '../../../maintenance/backup/keys.ts'
import { readArchive } from '../../../maintenance/backup/unpack.ts'
import { loadConfig } from '../../../platform/config/config.ts'
import { keyOfSecret } from '../../../platform/config/secret.ts'
import { escapeControls } from '../../../platform/text/controls.ts'
import { print, printJson } from '../../terminal/output.ts'
import { archiveOf, pathOf } from './places.ts'
import { describeBackup, summaryOf, withProgress } from './report.ts'

/** @throws {StartError} if it is damaged or incomplete */
export async function verifyBackup(path: string, json: boolean): Promise<void> {
  const backup = await readWhole(path, path)
  if (json) printJson(summaryOf(backup))
  else print(escapeControls(`The backup in ${backup.folder} is whole: ${describeBackup(backup)}.`))
}

/** The present data and keys do not matter, because the check comes before they are set aside. */
export async function checkRestore(typed: string, json: boolean, isNewSecret: boolean): Promise<void> {
  const config = loadConfig()
  const backup = await readWhole(typed, pathOf(typed))
  requireFittingSecret(backup, { keysDir: config.keysDir, given: keyOfSecret(config)?.toString('hex'), isNewSecret })
  if (json) printJson(summaryOf(backup))
  else print(`The backup can be restored.\nIt has ${describeBackup(backup)}.`)
}

function readWhole(typed: string, folder: string): Promise<Backup> {
  const archive = archiveOf(typed)
  return withProgress(async (stage) => {
    if (archive !== null) return readArchive(archive, stage)
    const backup = await openBackup(folder)
    await checkBackup(backup, stage)
    return backup
  })
}
